/**
 * Records how a run has ended.
 *
 * @module
 */

import { isPulsingError } from "../../errors.ts";
import { cancelled } from "./errors.ts";
import type { Journal } from "./journal.ts";
import type { RunRecord } from "./journal_records.ts";
import type { RunHome } from "./run_home.ts";

/** What a workflow has returned or thrown. */
export type Outcome = { readonly value: unknown } | { readonly error: unknown };

interface Ending {
  readonly outcome: Outcome;
  /** The step whose failure `retry` would take back. */
  readonly culprit: string | undefined;
}

/** Adds the last record, and counts the run. */
export function endRun(home: RunHome, journal: Journal, ending: Ending): void {
  const { services, definition: { name: workflow } } = home;
  const record = lastRecord(home, journal, ending);
  journal.add(record);
  const durationMs = services.clock.wallTime() - (journal.history.start?.at ?? 0);
  services.observer()?.countRun({ kind: "run", workflow, state: record.state, durationMs });
}

function lastRecord(
  home: RunHome,
  journal: Journal,
  { outcome, culprit }: Ending,
): RunRecord & { readonly kind: "end" } {
  if ("error" in outcome && !isExpected(outcome.error)) {
    home.warn("a workflow has failed", { error: outcome.error });
  }
  if (journal.history.cancel !== undefined) {
    return { kind: "end", state: "cancelled", error: journal.encodeError(cancelled(home.label)) };
  }
  if ("error" in outcome) {
    return { kind: "end", state: "failed", error: journal.encodeError(outcome.error), culprit };
  }
  try {
    const value = journal.encode(outcome.value, `the result of ${home.label}`);
    return { kind: "end", state: "done", value };
  } catch (error) {
    return lastRecord(home, journal, { outcome: { error }, culprit: undefined });
  }
}

function isExpected(error: unknown): boolean {
  return isPulsingError(error, "business") || isPulsingError(error, "cancelled");
}
