/**
 * Decides whether a workflow's cron `schedule` has a run to start now, for which planned time, and
 * when the next run is due. Of several times that have passed, only the latest gets a run: an
 * hourly schedule starts one run after a downtime of a day.
 *
 * All times are milliseconds since 1970. The caller must have awaited `loadCron`, which loads the
 * parser.
 */

import { latestCronTime, nextCronTime } from "../../entity/workflow_support.ts";
import { isSetBack } from "../../hosting/clock_set_back.ts";
import type { WorkflowSchedule } from "../workflow_types.ts";

/**
 * A run that is overdue by less than this still starts if a deploy has changed the schedule,
 * provided that the new schedule has the same time.
 */
const ON_TIME_MS = 60_000;

/** The options of a schedule that decide its times. */
type Calendar = Required<Pick<WorkflowSchedule, "cron" | "timeZone">>;

/** A schedule as it is stored. The names of its fields are fixed. */
export interface StoredSchedule extends Calendar {
  /** The first planned time that has been neither started nor skipped. */
  readonly nextAt: number;
}

/** What a host does with its schedule now. */
export interface SchedulePlan {
  /** The planned time of the run to start, if one is due. */
  readonly plannedAt: number | undefined;
  /** What to store once that run has started. */
  readonly schedule: StoredSchedule;
}

/**
 * Compares the stored schedule with the declared one. Of several due times, only the latest runs.
 *
 * @throws {RangeError} The cron expression or its time zone is invalid, or it never matches.
 */
export function planSchedule(
  declared: Calendar,
  stored: StoredSchedule | undefined,
  now: number,
): SchedulePlan {
  const { cron, timeZone } = declared;
  const firstAt = firstOpenTime(declared, stored, now);
  if (firstAt > now) return { plannedAt: undefined, schedule: { cron, timeZone, nextAt: firstAt } };
  const plannedAt = latestTime(declared, firstAt, now);
  return { plannedAt, schedule: { cron, timeZone, nextAt: timeAfter(declared, plannedAt) } };
}

/** The last scheduled time before `stored.nextAt`; `undefined` if there is none since 1970. */
export function previousTime(stored: StoredSchedule): number | undefined {
  const { nextAt } = stored;
  // The parser only looks forward. So look back twice as far each time, beginning with two of
  // cron's seconds. The bound lets the last span reach back to 1970.
  for (let spanMs = 2_000; spanMs < 2 * nextAt; spanMs *= 2) {
    const time = timeAfter(stored, Math.max(0, nextAt - spanMs));
    if (time < nextAt) return latestTime(stored, time, nextAt - 1);
  }
  return undefined;
}

/** Whether a time is one of the schedule's own. */
export function isScheduled(schedule: Calendar, time: number): boolean {
  return nextCronTime(schedule.cron, schedule.timeZone, time - 1) === time;
}

/**
 * The first time that still needs a run. A new or changed schedule begins now, but a deploy must
 * not lose a time that has just come and that both the old and the new schedule have.
 */
function firstOpenTime(
  declared: Calendar,
  stored: StoredSchedule | undefined,
  now: number,
): number {
  if (stored === undefined) return timeAfter(declared, now);
  const { cron, timeZone, nextAt } = stored;
  if (cron === declared.cron && timeZone === declared.timeZone) {
    // `latestAt` is the second scheduled time from now. A `nextAt` beyond it shows that the clock
    // was set back, and the schedule would be silent until the clock has caught up.
    const latestAt = latestCronTime(cron, timeZone, now);
    // `isSetBack` has a tolerance, and is false for two years or more: that clock is not set yet.
    return isSetBack(nextAt, latestAt) ? latestAt : nextAt;
  }
  const hasJustCome = nextAt <= now && now < nextAt + ON_TIME_MS;
  if (hasJustCome && isScheduled(declared, nextAt)) return nextAt;
  return timeAfter(declared, now);
}

/**
 * The latest scheduled time up to `now`. It uses a binary search, since a long downtime may have
 * missed millions of times.
 *
 * `firstAt` is a scheduled time that is not after `now`.
 */
function latestTime(schedule: Calendar, firstAt: number, now: number): number {
  let latest = firstAt;
  let bound = now; // no scheduled time lies between `bound` and `now`
  while (timeAfter(schedule, latest) <= now) {
    const middle = Math.floor((latest + bound) / 2);
    const found = timeAfter(schedule, middle);
    if (found <= now) latest = found;
    else bound = middle;
  }
  return latest;
}

/** The first scheduled time that is strictly later than `after`. */
function timeAfter({ cron, timeZone }: Calendar, after: number): number {
  const time = nextCronTime(cron, timeZone, after);
  if (time !== undefined) return time;
  throw new RangeError(`Cannot use cron "${cron}": it matches no date`);
}
