/** A wait that a signal can end, for work that cannot be aborted itself. */

/**
 * Waits for a promise until a signal aborts. The work behind the promise then goes on.
 *
 * @throws The signal's reason.
 */
export async function untilAborted<R>(work: Promise<R>, signal: AbortSignal): Promise<R> {
  const { promise, reject } = Promise.withResolvers<never>();
  const onAbort = () => reject(signal.reason);
  signal.addEventListener("abort", onAbort, { once: true });
  if (signal.aborted) onAbort();
  try {
    return await Promise.race([work, promise]);
  } finally {
    signal.removeEventListener("abort", onAbort);
  }
}
