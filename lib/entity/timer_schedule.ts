/** Decides when the stored timers of an entity run. All times are milliseconds since 1970. */

import type { ScheduleOptions } from "../actor/entity_context.ts";
import { PulsingRuntimeError } from "../errors.ts";
import { anything, checkOption, number, range, readOptions } from "../options.ts";
import { backoffMs } from "../world/backoff.ts";

/** All timers are written with every change of the state. */
const MAX_TIMERS = 1_024;
const MIN_BACKOFF_MS = 1_000;
const MAX_BACKOFF_MS = 300_000;
/** The last time that a `Date` can hold. */
const MAX_TIME_MS = 8.64e15;
const AT = range("a Date, or milliseconds from 0 on", (ms) => ms >= 0 && ms <= MAX_TIME_MS);
const OPTIONS = { afterMs: anything, at: anything, everyMs: anything };

/** One timer. A change makes a new object, and a new list. */
export interface StoredTimer {
  readonly name: string;
  readonly method: string;
  /** The encoded list of arguments. */
  readonly args: Uint8Array;
  readonly dueAt: number;
  readonly everyMs: number | undefined;
  /** Failed runs in a row. */
  readonly failures: number;
}

/** The timers of one entity. */
export type Timers = readonly StoredTimer[];

/**
 * The time of the first run.
 *
 * @throws {TypeError | RangeError} The options name no time, two times, or an invalid one.
 */
export function firstRun(when: ScheduleOptions, now: number): number {
  const { afterMs, at, everyMs } = readOptions("schedule", when, OPTIONS);
  const time = at instanceof Date ? at.getTime() : at;
  if ((afterMs ?? at ?? everyMs) === undefined || (afterMs !== undefined && at !== undefined)) {
    throw new TypeError('Cannot set the timer: expected either "afterMs" or "at", or "everyMs"');
  }
  if (afterMs !== undefined) checkOption("schedule", "afterMs", afterMs, number(0, MAX_TIME_MS));
  if (time !== undefined) checkOption("schedule", "at", time, AT);
  if (everyMs !== undefined) checkOption("schedule", "everyMs", everyMs, number(1, MAX_TIME_MS));
  return Math.ceil(time ?? now + (afterMs ?? everyMs ?? 0));
}

/** Sets a timer. One that repeats with the same period keeps its next run. */
export function withTimer(timers: Timers, timer: StoredTimer): Timers {
  const old = timers.find(({ name }) => name === timer.name);
  if (old === undefined) {
    if (timers.length < MAX_TIMERS) return [...timers, timer];
    throw new PulsingRuntimeError(
      `Cannot set timer "${timer.name}": the entity has ${MAX_TIMERS} timers already`,
      { kind: "limit-exceeded" },
    );
  }
  const { dueAt, failures } = isSamePeriod(old, timer) ? old : timer;
  return timers.with(timers.indexOf(old), { ...timer, dueAt, failures });
}

/** The timer that runs next. */
export function earliest(timers: Timers): StoredTimer | undefined {
  let first: StoredTimer | undefined;
  for (const timer of timers) if (first === undefined || timer.dueAt < first.dueAt) first = timer;
  return first;
}

/** Removes a timer that has run, or moves it to its first period after now. */
export function afterRun(timers: Timers, ran: StoredTimer, now: number): Timers {
  return timers.flatMap((timer) => {
    if (!isSameRun(timer, ran)) return timer;
    const { dueAt, everyMs } = timer;
    if (everyMs === undefined) return [];
    const periods = Math.floor(Math.max(0, now - dueAt) / everyMs) + 1;
    return { ...timer, dueAt: Math.ceil(dueAt + periods * everyMs), failures: 0 };
  });
}

/** Delays a timer whose run has failed. */
export function afterFailure(timers: Timers, ran: StoredTimer, now: number): Timers {
  const dueAt = Math.ceil(now + retryDelayMs(ran.failures));
  const failures = ran.failures + 1;
  return timers.map((timer) => isSameRun(timer, ran) ? { ...timer, dueAt, failures } : timer);
}

/** How long to wait after a failure that so many others have preceded. */
export function retryDelayMs(failures: number): number {
  return backoffMs(MIN_BACKOFF_MS, MAX_BACKOFF_MS, failures);
}

/** False for a timer that the run itself has set to a new time. */
function isSameRun(timer: StoredTimer, ran: StoredTimer): boolean {
  return timer === ran ||
    (timer.name === ran.name && timer.dueAt === ran.dueAt && isSamePeriod(timer, ran));
}

function isSamePeriod(one: StoredTimer, other: StoredTimer): boolean {
  return one.everyMs !== undefined && one.everyMs === other.everyMs;
}
