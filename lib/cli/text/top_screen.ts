/** One frame of `top`. */

import type { ActorSort } from "../../survey/actor_rows.ts";
import { count } from "../../survey/number_formats.ts";
import { type Snapshot, troubledFirst } from "../../survey/snapshot.ts";
import type { WindowSize } from "../terminal.ts";
import {
  ACTOR_COLUMNS,
  ACTOR_RATES,
  headline,
  NODE_COLUMNS,
  NODE_RATES,
  queueTable,
} from "./cluster_tables.ts";
import { cut, type Line, toned } from "./style.ts";
import { table } from "./table.ts";

/** What a frame shows. */
export interface TopState {
  readonly snapshot: Snapshot;
  readonly sort: ActorSort;
  /** Why the figures cannot be trusted. */
  readonly alert: string | undefined;
}

/** Fills a window at most. Nodes and queues leave about half of it to the actors. */
export function topScreen(
  { snapshot, sort, alert }: TopState,
  { columns, rows }: WindowSize,
): readonly Line[] {
  const { nodes, actors, queues, totals: { callsPerSecond, errorsPerSecond } } = snapshot;
  const errors = toned(
    errorsPerSecond > 0 ? "bad" : undefined,
    `${count(errorsPerSecond)} errors/s`,
  );
  const lines = [
    [...headline(snapshot), ` · ${count(callsPerSecond)} calls/s · `, errors],
    [toned("warn", alert ?? "")],
    ...section(table([...NODE_COLUMNS, ...NODE_RATES], troubledFirst(nodes), columns), rows / 3),
    ...section(queueTable(queues, columns), rows / 6),
    ...table([...ACTOR_COLUMNS, ...ACTOR_RATES], actors.slice(0, rows), columns),
  ];
  const keys = [
    toned("bold", "q"),
    " quit  ",
    toned("bold", "s"),
    ` sort: ${sort}  `,
    toned("bold", "r"),
    " refresh",
  ];
  const all = rows === Infinity
    ? [...lines, []]
    : [...Array.from({ length: rows - 1 }, (_, at) => lines[at] ?? []), keys];
  return all.map((line) => cut(line, columns));
}

function section(lines: readonly Line[], room: number): readonly Line[] {
  if (lines.length === 1) return [];
  const shown = lines.slice(0, Math.max(2, Math.floor(room)));
  const hidden = lines.length - shown.length;
  return [...shown, hidden > 0 ? [toned("dim", `and ${hidden} more`)] : []];
}
