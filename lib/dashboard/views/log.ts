/** The last warnings and dead letters of all nodes. */

import { actorName } from "../../survey/actor_rows.ts";
import type { Snapshot } from "../../survey/snapshot.ts";
import { markup, type Part } from "../page/html.ts";
import { card, type Column, empty, table, time, toned } from "../page/parts.ts";
import type { View } from "../view.ts";

const LETTER_COLUMNS: readonly Column<Snapshot["deadLetters"][number]>[] = [
  { title: "Time", cell: ({ at }) => time(at) },
  { title: "Sent to", cell: ({ actor }) => actorName(actor) },
  { title: "Method", kind: "minor", cell: ({ method }) => method },
  { title: "Reason", cell: ({ reason }) => toned("warn", reason) },
  { title: "Node", kind: "minor number", cell: ({ addr }) => toned("dim", addr) },
];

export const log: View = {
  survey: () => ({}),
  render({ snapshot: { warnings, deadLetters } }) {
    const cards = [
      card("Warnings", warningList(warnings), "of all nodes, the newest first"),
      card(
        "Dead letters",
        table(LETTER_COLUMNS, deadLetters, "No unhandled messages. Failed jobs are under Queues."),
        "messages that no actor handled",
      ),
    ];
    return markup`${cards}`;
  },
};

export function warningList(warnings: Snapshot["warnings"]): Part {
  if (warnings.length === 0) return empty("No warnings.");
  const entries = warnings.map(({ at, level, message, fields, addr }) => {
    const details = Object.entries(fields).map(([name, value]) => `${name}=${value}`).join(" ");
    return markup`<div class="entry">${time(at)}
      <p>${toned(level === "error" ? "bad" : "warn", message)}<code>${details}</code></p>
      <span class="dim">${addr}</span>
    </div>`;
  });
  return markup`<div class="scroll entries">${entries}</div>`;
}
