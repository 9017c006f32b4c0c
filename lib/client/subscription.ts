/**
 * A stream of the client library that subscribes again when its connection or its gateway is lost.
 * It is used for the changes of a state, for a topic, and for the output of a workflow run.
 *
 * @module
 */

import { ReplyStream } from "../actors/actor/reply_stream.ts";
import { isPulsingError } from "../base/errors.ts";
import { sleep } from "../base/platform/clock.ts";
import { type Call, type CallHost, streamOf } from "./call.ts";

/** The pause before an attempt to subscribe again grows by this step, up to the longest. */
const PAUSE_MS = 100;
const LONGEST_PAUSE_MS = 3_000;

/** What a subscription tells its owner. */
export interface SubscriptionHooks {
  /** Runs between the last item of one subscription and the first of the next. */
  readonly onGap?: () => unknown;
  /** Runs before an item is handed on. */
  readonly onItem?: (item: unknown) => void;
}

/**
 * Reads the stream of a call, and repeats the call when the stream is interrupted.
 *
 * @param open Subscribes again; like any call, that waits for a connection.
 */
export function subscription(
  host: CallHost,
  first: Call,
  open: () => Call,
  { onGap, onItem }: SubscriptionHooks = {},
): ReplyStream<unknown> {
  const cancelled = new AbortController();
  let stream = streamOf(first);

  function subscribe(): Call {
    const call = open();
    stream = streamOf(call);
    return call;
  }

  async function* read(): AsyncGenerator<unknown, undefined> {
    try {
      while (true) {
        try {
          for await (const item of stream) {
            onItem?.(item);
            yield item;
          }
          return;
        } catch (error) {
          if (!isInterruption(error)) throw error;
        }
        await callAgain(host, subscribe, cancelled.signal);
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

/** Repeats an interrupted call, with pauses, until it is answered or `reconnectMs` have passed. */
export async function callAgain(
  { clock, reconnectMs, closed }: CallHost,
  open: () => Call,
  cancelled: AbortSignal = closed,
): Promise<unknown> {
  const deadline = clock.now() + reconnectMs;
  const signal = AbortSignal.any([cancelled, closed]);
  for (let attempt = 1;; attempt++) {
    await sleep(clock, Math.min(attempt * PAUSE_MS, LONGEST_PAUSE_MS), signal);
    try {
      return await open().reply;
    } catch (error) {
      if (!isPulsingError(error) || !error.retryable || clock.now() >= deadline) throw error;
    }
  }
}

/** Whether a call has lost its gateway, and says nothing about what it has asked for. */
export function isInterruption(error: unknown): boolean {
  return isPulsingError(error) && ["node-lost", "shutdown", "reader-evicted"].includes(error.kind);
}
