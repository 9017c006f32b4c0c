/** The parent and the children of a run as text, and the commands that lead on from it. */

import { shownKey } from "../../survey/entity_queries.ts";
import { causeIn, linesOf, type RunTree } from "../../survey/run_tree.ts";
import { isOpenWait, timeTaken } from "../../survey/workflow_queries.ts";
import type { RunAddress, RunStatus } from "../../workflow/workflow_types.ts";
import { type Line, toned } from "./style.ts";
import { tonedState } from "./workflow_tables.ts";

/** The tree below a run, and the commands that show its parent and the cause of its failure. */
export function familyReport(
  { parent, failedStep }: RunStatus,
  tree: RunTree,
  now: number,
): Line[] {
  const cause = causeIn(tree, failedStep);
  const branches = linesOf(tree).map((line): Line => {
    if ("text" in line) {
      const prefix = quoted(shownKey(line.prefix));
      const command = `pulsing workflow ${line.workflow} --prefix ${prefix}`;
      return [toned("dim", `${line.indent}${line.text}: ${command}`)];
    }
    const { step, workflow, paused } = line.branch;
    const time = ` ${timeTaken(line.branch, now)}`;
    return [
      toned("dim", line.indent),
      `${step} ${workflow} `,
      tonedState(line.branch),
      time,
      ...paused ? [toned("bad", `: ${paused.error}`)] : [],
    ];
  });
  const lines: Line[] = branches.length > 0 ? [[], ["Children"], ...branches] : [];
  if (parent !== undefined || cause !== undefined) lines.push([]);
  if (parent !== undefined) lines.push([`Child of: ${commandFor(parent)}`]);
  if (cause !== undefined) lines.push([toned("bad", "Caused by: "), commandFor(cause)]);
  return lines;
}

/** The command that sends its event, for each open wait among the steps that are shown. */
export function sendCommands(run: RunAddress, status: RunStatus): Line[] {
  const events = status.steps.filter((step) => isOpenWait(status, step)).map(({ name }) => name);
  const lines = [...new Set(events)].map((event) => [
    `To answer: ${commandFor(run)} --send ${quoted(event)} --value <json>`,
  ]);
  return lines.length > 0 ? [[], ...lines] : [];
}

function commandFor({ workflow, id }: RunAddress): string {
  return `pulsing workflow ${workflow} ${quoted(shownKey(id))}`;
}

/** A text as one word for a POSIX shell. */
function quoted(text: string): string {
  return `'${text.replaceAll("'", "'\\''")}'`;
}
