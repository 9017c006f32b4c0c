/**
 * The stream of an entity's state, which outlasts connections and gateways.
 *
 * @module
 */

import { ReplyStream } from "../actor/reply_stream.ts";
import { isPulsingError } from "../errors.ts";
import { type Clock, sleep } from "../world/clock.ts";

/** Failures in a row after which the stream gives up. */
const MAX_FAILURES = 5;
const PAUSE_MS = 100;

/**
 * Subscribes again when a subscription is lost. Each begins with the current state, so none is missed.
 *
 * @param open Subscribes; like any call, that waits for a connection.
 */
export function changesOf(open: () => ReplyStream<unknown>, clock: Clock): ReplyStream<unknown> {
  let stream = open();
  let isCancelled = false;
  return new ReplyStream({
    async pull() {
      for (let failures = 0;; failures++) {
        const read = stream;
        try {
          return await read.next();
        } catch (error) {
          const isLost = isPulsingError(error, "node-lost");
          // A gateway that leaves says "shutdown" once; a closed client says it every time.
          if (!isLost && !isPulsingError(error, "shutdown") || failures === MAX_FAILURES) {
            throw error;
          }
          if (isLost) await sleep(clock, failures * PAUSE_MS);
          if (isCancelled) return { done: true, value: undefined };
          if (read === stream) stream = open();
        }
      }
    },
    cancel(reason) {
      isCancelled = true;
      return stream.cancel(reason);
    },
  });
}
