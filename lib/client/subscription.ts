/** A stream that outlasts connections and gateways: the state of an entity, or a topic. */

import { ReplyStream } from "../actor/reply_stream.ts";
import { isPulsingError } from "../errors.ts";
import { sleep } from "../world/clock.ts";
import { type Call, type CallHost, streamOf } from "./call.ts";

/** The pause before an attempt to subscribe again grows by this step, up to the longest. */
const PAUSE_MS = 100;
const LONGEST_PAUSE_MS = 3_000;

/**
 * Reads the stream of a call, and repeats the call when the stream is interrupted.
 *
 * @param open Subscribes again; like any call, that waits for a connection.
 * @param onGap Runs between the last item of one subscription and the first of the next.
 */
export function subscription(
  host: CallHost,
  first: Call,
  open: () => Call,
  onGap?: () => unknown,
): ReplyStream<unknown> {
  const cancelled = new AbortController();
  let stream = streamOf(first);

  async function subscribeAgain(): Promise<void> {
    const { clock, reconnectMs, closed } = host;
    const deadline = clock.now() + reconnectMs;
    const signal = AbortSignal.any([cancelled.signal, closed]);
    for (let attempt = 1;; attempt++) {
      await sleep(clock, Math.min(attempt * PAUSE_MS, LONGEST_PAUSE_MS), signal);
      const call = open();
      stream = streamOf(call);
      try {
        return void await call.reply;
      } catch (error) {
        if (!isPulsingError(error) || !error.retryable || clock.now() >= deadline) throw error;
      }
    }
  }

  async function* read(): AsyncGenerator<unknown, undefined> {
    try {
      while (true) {
        try {
          return void (yield* stream);
        } catch (error) {
          if (!isInterruption(error)) throw error;
        }
        await subscribeAgain();
        await onGap?.();
      }
    } catch (error) {
      await stream.cancel();
      if (!cancelled.signal.aborted) throw error;
    }
  }

  const items = read();
  return new ReplyStream({
    pull: () => items.next(),
    cancel(reason) {
      cancelled.abort();
      return stream.cancel(reason);
    },
  });
}

function isInterruption(error: unknown): boolean {
  return isPulsingError(error) && ["node-lost", "shutdown", "reader-evicted"].includes(error.kind);
}
