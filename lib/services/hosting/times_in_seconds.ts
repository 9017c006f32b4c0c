/**
 * Recognizes a Unix time in seconds, such as Stripe's `trial_end` or a token's `exp`, that was
 * passed as milliseconds. It then means a day in 1970, so its sleep, timer or job is due at once.
 *
 * @module
 */

/** As seconds, these are the years 2001 to 2286. As milliseconds, they are in 1970. */
const SECONDS = { from: 1e9, until: 1e10 };

/** The warning for a time that {@link isInSeconds}. */
export const IN_SECONDS =
  "a time lies in 1970 and is due at once: if it is in seconds, multiply it by 1000";

/** Checks a point in time, or a delay such as `trialEnd - Date.now()`. */
export function isInSeconds(
  { at, afterMs = 0 }: { readonly at?: Date | number; readonly afterMs?: number },
  now: number,
): boolean {
  if (now < SECONDS.until) return false; // a test has set its clock to 1970
  const dueAt = Number(at ?? now + afterMs);
  return dueAt >= SECONDS.from && dueAt < SECONDS.until;
}
