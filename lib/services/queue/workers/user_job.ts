/**
 * What users get of a job: its value, the `Job` object, and the outcome of its `postpone`. Workers,
 * readers and the list of dead letters share them.
 */

import type { Job } from "../../../base/contracts/jobs.ts";
import type { Clock } from "../../../base/platform/clock.ts";
import { readRecords } from "../../hosting/batch_format.ts";
import type { JobOutcome, JobRecord } from "../job_messages.ts";
import { checkDelay } from "../queue_option_checks.ts";
import type { HeldJob } from "./held_leases.ts";

/**
 * Decodes the record of a job.
 *
 * @throws {PulsingRuntimeError} kind `"not-decodable"`.
 */
export function valueOf<T>({ bytes }: JobRecord): T {
  // The bytes are one record without the header of its batch, so no byte or record is skipped.
  return readRecords(bytes, 0, 0)[0] as T; // the user declares what is in the queue
}

/** Makes the `Job` that users see from a `HeldJob`, the job with its lease. */
export function jobOf<P extends Job["postpone"]>(job: HeldJob, postpone: P): Job & { postpone: P } {
  const { jobId, bucketId, leased: { attempt, offset, putAt } } = job;
  return {
    jobId,
    attempt,
    bucketId,
    offset,
    putAt,
    postpone,
    get signal() {
      return job.lost.signal; // a getter, since `lost` makes the signal on demand
    },
  };
}

/**
 * The outcome of a job that is postponed. "unused" means that the attempt does not count.
 *
 * @throws {RangeError} The delay is invalid; see {@link checkDelay}.
 */
export function postponement(delayMs: number, clock: Clock): JobOutcome {
  return { kind: "unused", delayMs: checkDelay(delayMs, clock) };
}
