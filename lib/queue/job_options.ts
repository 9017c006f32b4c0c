/** Checks the options of workers and jobs, and fills in their defaults. */

import { MAX_JOB_ID_LENGTH } from "../fixed_limits.ts";
import type { LeaseOptions, QueueWorkOptions, RateLimit } from "../contracts/jobs.ts";
import {
  callback,
  type Check,
  check,
  checkArgument,
  checkOption,
  integer,
  isText,
  number,
  object,
  type OptionTable,
  positive,
  range,
  readOptions,
  required,
  withDefault,
} from "../options.ts";
import { backoffMs } from "../world/backoff.ts";
import { GROUP, WRITE_OPTIONS } from "./queue_option_checks.ts";

/** The share of a shutdown's time that running jobs get. The rest is for giving them back. */
export const SHUTDOWN_SHARE = 0.8;

const MIN_LEASE_MS = 100;
/** A hundred years. */
const MAX_DELAY_MS = 3_155_760_000_000;

/** The delay of a job, in milliseconds. */
export const DELAY: Check<number> = range(
  `a number up to ${MAX_DELAY_MS}`,
  (ms) => ms <= MAX_DELAY_MS,
);

export const JOB_ID: Check<string> = check(
  `a string of 1 to ${MAX_JOB_ID_LENGTH} characters`,
  (id) => isText(id) && id !== "" && id.length <= MAX_JOB_ID_LENGTH,
);

const LEASE_OPTIONS = {
  group: withDefault(GROUP, "workers"),
  attempts: withDefault(integer(1), 5),
  leaseMs: withDefault(integer(MIN_LEASE_MS, 2 ** 31 - 1), 30_000),
} satisfies OptionTable<LeaseTerms>;

const WORK_OPTIONS = {
  ...WRITE_OPTIONS,
  ...LEASE_OPTIONS,
  concurrency: withDefault(integer(1), 1),
  minBackoffMs: integer(0, MAX_DELAY_MS),
  maxBackoffMs: integer(0, MAX_DELAY_MS),
  retryAfter: callback,
  timeoutMs: withDefault(positive, Infinity),
  rateLimit: object,
} satisfies OptionTable<QueueWorkOptions>;

const RATE_LIMIT_OPTIONS = {
  count: required(integer(1)),
  perMs: required(number(1, MAX_DELAY_MS)),
} satisfies OptionTable<RateLimit>;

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
  const { minBackoffMs = Math.min(1_000, read.maxBackoffMs ?? Infinity) } = read;
  const { maxBackoffMs = Math.max(3_600_000, minBackoffMs) } = read;
  checkOption(what, "maxBackoffMs", maxBackoffMs, integer(minBackoffMs));
  const rateLimit = read.rateLimit &&
    readOptions(`"rateLimit" of ${what}`, read.rateLimit, RATE_LIMIT_OPTIONS);
  const retries = { attempts, minBackoffMs, maxBackoffMs, retryAfter };
  return { ...retries, group, leaseMs, concurrency, timeoutMs, rateLimit };
}

/**
 * The delay after a failed attempt.
 *
 * @param chance A random number from 0 to 1: jobs that failed together should not return together.
 */
export function retryDelayMs(
  { minBackoffMs, maxBackoffMs }: WorkTerms,
  attempt: number,
  chance: number,
): number {
  return backoffMs(minBackoffMs * (1 + chance / 4), maxBackoffMs, attempt - 1);
}

/**
 * A negative delay counts as 0, since `sendAt - Date.now()` may just have passed.
 *
 * @throws {RangeError} The delay is endless or not a number.
 */
export function checkDelay(delayMs: unknown = 0): number {
  return Math.max(0, checkArgument("delayMs", delayMs, DELAY));
}
