/**
 * Adds the arguments of a run, the values of its steps and the stacks of its errors to a status.
 *
 * @module
 */

import type { History } from "../journal/history.ts";
import type { StoredError } from "../journal/journal_records.ts";
import type { Values } from "../journal/values.ts";
import type { RunStatus } from "../workflow_types.ts";
import type { RunFields } from "./run_fields.ts";

/** How many records are read at a time. */
const BATCH = 16;

/**
 * Returns a status with its values. It reads their records, since the history of `status` has none.
 *
 * @param history The history that the status has just been made from.
 */
export async function withValues(
  status: RunStatus,
  history: History,
  { fields: { journal }, values }: { readonly fields: RunFields; readonly values: Values },
): Promise<RunStatus> {
  const indexes = status.steps.map(({ step }) => history.entries.get(step)?.valueIndex);
  const steps = status.steps.map((step) => withStack(step, history.entries.get(step.step)?.error));
  const run = withStack(status, history.end?.error);
  const start = await journal.at(0);
  if (start?.kind !== "start") return status;
  const valueAt = async (index: number | undefined) => {
    const record = index === undefined ? undefined : await journal.at(index);
    return record && "value" in record ? values.decode(record.value) : undefined;
  };
  const found: unknown[] = [];
  for (let from = 0; from < indexes.length; from += BATCH) {
    found.push(...await Promise.all(indexes.slice(from, from + BATCH).map(valueAt)));
  }
  return {
    ...run,
    args: values.decode(start.args) as unknown[], // `start` has checked that
    ...(start.user !== undefined && { user: JSON.parse(start.user) }),
    steps: steps.map((step, at) =>
      step.state === "done" && found[at] !== undefined ? { ...step, value: found[at] } : step
    ),
  };
}

function withStack<Status>(status: Status, error: StoredError | undefined): Status {
  return error?.stacks ? { ...status, stack: error.stacks.join("\nCaused by: ") } : status;
}
