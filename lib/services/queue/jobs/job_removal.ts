/**
 * Removes a job from a queue's bucket (partition), unless a consumer group has begun it. This is
 * the bucket's side of a writer's `remove`. The job's record stays in the log, and workers skip it.
 *
 * The job is removed for all groups or for none. For example, if one group has not reached the job
 * yet but a worker of another group is running it, nothing is removed.
 *
 * @module
 */

import { groupsIn } from "../group_offsets.ts";
import type { RemoveRequest } from "../job_messages.ts";
import { type Changes, numberKey, textKey } from "../state/typed_rows.ts";
import type { JobStates } from "./job_states.ts";
import { type PendingJob, progressRows, type Step } from "./group_rows.ts";
import { type JobStore, writeState } from "./job_store.ts";
import type { Label } from "./labels.ts";

/**
 * How far one group has got with a job. A `PendingJob` here is one that the group has seen and that
 * waits for a lease, but has never begun.
 */
type Standing = "unread" | "begun" | PendingJob;

/**
 * Removes a job for all groups or for none. Runs within `BucketLog.use`.
 *
 * @param allStates The job states of each group that takes jobs.
 * @returns Whether this request has removed the job, now or at an earlier try.
 */
export async function removeJob(
  store: JobStore,
  allStates: readonly JobStates[],
  request: RemoveRequest,
): Promise<boolean> {
  const { labels, log, storage, table } = store;
  await storage.confirm?.(); // what is in memory may be outdated
  if (labels.removalOf(request.jobId) === request.removal) return true;
  const label = labels.ofOpenJob(request.jobId);
  if (label === undefined || label.offset < log.start) return false;
  // A group without job states takes no jobs: only its committed offset says how far it has read.
  const readers = new Map(groupsIn(log.commits));
  for (const { progress } of allStates) readers.delete(progress.group);
  if ([...readers.values()].some((committed) => committed > label.offset)) return false;

  const changes: Changes = new Map();
  const steps = new Map<JobStates, Step>();
  for (const states of allStates) {
    const step = { ...await states.begin(), changes };
    const standing = standingOf(label, states, step, store.now());
    if (standing === "begun") return false;
    if (standing === "unread") continue;
    states.rows.removePending(step, standing);
    progressRows(table).set(changes, textKey(step.progress.group), step.progress);
    steps.set(states, step);
  }
  labels.withdraw(changes, label.offset, request, store.now());
  // All steps share one map of changes, so the first write stores the removal for all groups.
  if (steps.size === 0) await writeState(store, changes);
  for (const [states, step] of steps) await states.finish(step);
  return true;
}

function standingOf(label: Label, { rows }: JobStates, step: Step, now: number): Standing {
  const { offset, dueAt = 0 } = label;
  if (offset >= step.progress.next) return "unread";
  if (rows.pending.get(numberKey(offset)) === undefined) return "begun";
  // A job that a worker has prefetched and given back no longer has the due time with which it was
  // put, so look for it among the due jobs.
  const job = rows.pendingAt(dueAt, offset) ??
    rows.due(now, Infinity).find((one) => one.offset === offset);
  const isUntouched = job?.attempt === 0 && job.copy === undefined && !job.hasRun;
  return isUntouched ? job : "begun";
}
