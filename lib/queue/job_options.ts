/**
 * Checks the options of workers and jobs, and fills in their defaults.
 *
 * @module
 */

import { MAX_JOB_ID_LENGTH } from "../fixed_limits.ts";
import type { LeaseOptions, QueueWorkOptions } from "../contracts/jobs.ts";
import { checkNames } from "../options.ts";
import { checkGroup, checkInteger, WRITE_NAME_LIST } from "./queue_option_checks.ts";

/** The share of a shutdown's time that running jobs get. The rest is for giving them back. */
export const SHUTDOWN_SHARE = 0.8;

const MIN_LEASE_MS = 100;
/** A hundred years. */
const MAX_DELAY_MS = 3_155_760_000_000;

const WORK_NAMES: ReadonlySet<string> = new Set<keyof QueueWorkOptions>([
  ...WRITE_NAME_LIST,
  "group",
  "concurrency",
  "attempts",
  "leaseMs",
  "minBackoffMs",
  "maxBackoffMs",
  "retryAfter",
]);

/** The terms on which a holder takes jobs. */
export interface LeaseTerms extends Required<LeaseOptions> {
  readonly group: string;
}

/** The settings of a worker. */
export interface WorkTerms extends LeaseTerms {
  readonly concurrency: number;
  readonly minBackoffMs: number;
  readonly maxBackoffMs: number;
  readonly retryAfter: QueueWorkOptions["retryAfter"];
}

/** @throws {TypeError | RangeError} An option is wrong. */
export function leaseTermsOf(queue: string, options: Partial<LeaseTerms>): LeaseTerms {
  const { group = "workers", attempts = 5, leaseMs = 30_000 } = options;
  checkGroup(queue, group);
  checkInteger(queue, "attempts", attempts, 1, Number.MAX_SAFE_INTEGER);
  checkInteger(queue, "leaseMs", leaseMs, MIN_LEASE_MS, 2 ** 31 - 1);
  return { group, attempts, leaseMs };
}

/** @throws {TypeError | RangeError} An option is wrong. */
export function workTermsOf(queue: string, options: QueueWorkOptions): WorkTerms {
  checkNames(`queue "${queue}"`, options, WORK_NAMES);
  for (const name of ["minBackoffMs", "maxBackoffMs"] as const) {
    if (options[name] !== undefined) checkInteger(queue, name, options[name], 0, MAX_DELAY_MS);
  }
  const { concurrency = 1, minBackoffMs = Math.min(1_000, options.maxBackoffMs ?? Infinity) } =
    options;
  const { maxBackoffMs = Math.max(3_600_000, minBackoffMs) } = options;
  checkInteger(queue, "concurrency", concurrency, 1, Number.MAX_SAFE_INTEGER);
  checkInteger(queue, "maxBackoffMs", maxBackoffMs, minBackoffMs, Number.MAX_SAFE_INTEGER);
  const { retryAfter } = options;
  if (retryAfter !== undefined && typeof retryAfter !== "function") {
    throw new TypeError(`Cannot use "retryAfter" of queue "${queue}": expected a function`);
  }
  return { ...leaseTermsOf(queue, options), concurrency, minBackoffMs, maxBackoffMs, retryAfter };
}

/**
 * The delay after a failed attempt.
 *
 * @param chance A random number from 0 to 1: jobs that failed together should not return together.
 */
export function backoffMs(
  { minBackoffMs, maxBackoffMs }: WorkTerms,
  attempt: number,
  chance: number,
): number {
  return Math.min(maxBackoffMs, minBackoffMs * 2 ** Math.min(attempt - 1, 64) * (1 + chance / 4));
}

/**
 * A negative delay counts as 0, since `sendAt - Date.now()` may just have passed.
 *
 * @throws {RangeError} The delay is endless or not a number.
 */
export function checkDelay(delayMs: unknown = 0): number {
  if (typeof delayMs === "number" && delayMs <= MAX_DELAY_MS) return Math.max(0, delayMs);
  throw new RangeError(
    `Cannot delay a job by ${String(delayMs)} ms: expected a number up to ${MAX_DELAY_MS}`,
  );
}

/** @throws {TypeError} The id is not a string, is empty or is too long. */
export function checkJobId(jobId: unknown): string {
  if (typeof jobId === "string" && jobId !== "" && jobId.length <= MAX_JOB_ID_LENGTH) return jobId;
  const shown = typeof jobId === "string"
    ? `"${jobId.slice(0, MAX_JOB_ID_LENGTH)}"`
    : `of type ${typeof jobId}`;
  throw new TypeError(
    `Cannot use "jobId" ${shown}: expected a string of 1 to ${MAX_JOB_ID_LENGTH} characters`,
  );
}
