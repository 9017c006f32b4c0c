/**
 * Recognizes that the wall clock was set back, as when a fast one is corrected.
 *
 * A delay, a lease or a period is stored as the wall time of its end, so it would then last longer
 * by the whole correction. The time at which it was set is stored too. If that lies in the future,
 * the wait begins again, and so never takes longer than it was meant to.
 */

/** The clocks of two nodes may differ by this much without either counting as set back. */
const TOLERANCE_MS = 5_000;
/**
 * A clock that is further behind has not been set yet, as after a boot. Waits that began again by
 * it would all end once it is set.
 */
const MAX_BACK_MS = 2 * 365 * 86_400_000;

/** Whether a time that was once the present lies in the future. */
export function isSetBack(setAt: number | undefined, now: number): setAt is number {
  return setAt !== undefined && isFuture(setAt, now) && setAt < now + MAX_BACK_MS;
}

/** Whether a time has yet to come, also by the clocks of other nodes. */
export function isFuture(time: number, now: number): boolean {
  return time > now + TOLERANCE_MS;
}
