/**
 * Reopens a run that has ended. Like those of `run_changes.ts`, these functions work in memory.
 *
 * @module
 */

import { mayBeUndone } from "../errors.ts";
import { RUN_VERSION_SINCE_0_3 } from "../journal/journal_format.ts";
import { followersOf, repeatedOf } from "../journal/retry_rules.ts";
import { TroubledRuns } from "../troubled_runs.ts";
import type { LoadedRun } from "./loaded_run.ts";
import { type Change, type ForceMode, RESUME } from "./run_changes.ts";

/**
 * Reopens a failed run or a cancelled child. Throws if a step may have cleaned up after the failure,
 * unless the retry is forced. A step that only saves a draft or a result cleans nothing up.
 */
export function retryRun(run: LoadedRun, mode: ForceMode): Change {
  const { label, entity } = run.env;
  const { journal } = run;
  const { entries, end, lastDrafts } = journal.history;
  const failed = entries.get(end?.culprit ?? "");
  const followers = failed === undefined ? [] : followersOf(failed, entries.values());
  const canForget = mode === "forced" || !entity.hasOlderHosts;
  const later = followers.find(({ saves }) => !canForget || saves === undefined);
  if (mode === "usual" && failed !== undefined && later !== undefined) {
    throw mayBeUndone(label, { failed, later: later.step, repeated: repeatedOf(followers) });
  }
  const cleanUps = mode === "forced" ? followers.map(({ step }) => step) : [];
  const forgotten = new Set(canForget ? [...cleanUps, ...lastDrafts] : []);
  // Version 0.2.0 would treat forgotten steps as done.
  if (mode === "forced" || forgotten.size > 0) entity.raiseVersion(RUN_VERSION_SINCE_0_3);
  for (const step of forgotten) journal.add({ kind: "forgotten", step });
  const abortIndex = entity.commonJournalFormat >= 2 ? end?.abortIndex : undefined;
  journal.add({
    kind: "retry",
    ...(mode === "forced" && { isForced: true }),
    ...(abortIndex !== undefined && { abortIndex }),
  });
  run.env.services.service(TroubledRuns).delete("failed", run.env);
  return RESUME;
}
