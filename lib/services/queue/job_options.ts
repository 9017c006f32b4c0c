/** Checks the options of a queue's workers and jobs, and fills in their defaults. */

import { MAX_JOB_ID_LENGTH } from "../../base/fixed_limits.ts";
import type { LeaseOptions, QueueWorkOptions, RateLimit } from "../../base/contracts/jobs.ts";
import {
  type Check,
  check,
  checkArgument,
  integer,
  isText,
  number,
  object,
  type OptionTable,
  readOptions,
  required,
  withDefault,
} from "../../base/options.ts";
import type { Clock } from "../../base/platform/clock.ts";
import {
  ATTEMPTS,
  type BackoffRange,
  backoffRangeOf,
  DELAY,
  MAX_DELAY_MS,
  RETRY_OPTIONS,
} from "../hosting/retry_policy.ts";
import { refuseSeconds } from "../hosting/times_in_seconds.ts";
import { GROUP, WRITE_OPTIONS } from "./queue_option_checks.ts";

const MIN_LEASE_MS = 100;

export const JOB_ID: Check<string> = check(
  `a string of 1 to ${MAX_JOB_ID_LENGTH} characters`,
  (id) => isText(id) && id !== "" && id.length <= MAX_JOB_ID_LENGTH,
);

const LEASE_OPTIONS = {
  group: withDefault(GROUP, "workers"),
  attempts: ATTEMPTS,
  leaseMs: withDefault(integer(MIN_LEASE_MS, 2 ** 31 - 1), 30_000),
} satisfies OptionTable<LeaseTerms>;

const WORK_OPTIONS = {
  ...WRITE_OPTIONS,
  ...LEASE_OPTIONS,
  concurrency: withDefault(integer(1), 1),
  ...RETRY_OPTIONS,
  rateLimit: object,
} satisfies OptionTable<QueueWorkOptions>;

const RATE_LIMIT_OPTIONS = {
  count: required(integer(1)),
  perMs: required(number(1, MAX_DELAY_MS)),
} satisfies OptionTable<RateLimit>;

/** The terms on which a worker or reader leases jobs. */
export interface LeaseTerms extends Required<LeaseOptions> {
  readonly group: string;
}

/** The settings of a worker. */
export interface WorkTerms extends LeaseTerms, BackoffRange {
  readonly concurrency: number;
  readonly retryAfter: QueueWorkOptions["retryAfter"];
  readonly timeoutMs: number;
  readonly rateLimit: RateLimit | undefined;
}

/** @throws {TypeError | RangeError} An option is wrong. */
export function leaseTermsOf(queue: string, options: Partial<LeaseTerms>): LeaseTerms {
  const { group, attempts, leaseMs } = options;
  return readOptions(`queue "${queue}"`, { group, attempts, leaseMs }, LEASE_OPTIONS);
}

/** @throws {TypeError | RangeError} An option is wrong. */
export function workTermsOf(queue: string, options: QueueWorkOptions): WorkTerms {
  const what = `queue "${queue}"`;
  const read = readOptions(what, options, WORK_OPTIONS);
  const { group, attempts, leaseMs, concurrency, retryAfter, timeoutMs } = read;
  const backoff = backoffRangeOf(what, read);
  const rateLimit = read.rateLimit &&
    readOptions(`"rateLimit" of ${what}`, read.rateLimit, RATE_LIMIT_OPTIONS);
  return { ...backoff, attempts, retryAfter, group, leaseMs, concurrency, timeoutMs, rateLimit };
}

/**
 * Returns the delay of a job. A negative one counts as 0, since its time may just have passed.
 *
 * @throws {RangeError} The delay is infinite, not a number, or computed from a time in seconds.
 */
export function checkDelay(delayMs: unknown, clock: Clock): number {
  const afterMs = checkArgument("delayMs", delayMs, DELAY);
  if (afterMs < 0) refuseSeconds("delay the job", { afterMs }, clock.wallTime());
  return Math.max(0, afterMs);
}
