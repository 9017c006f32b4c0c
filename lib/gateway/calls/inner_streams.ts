/**
 * Releases the streams inside an answer that the gateway does not send. Nobody will read them, and
 * each may hold a request or a file open.
 *
 * @module
 */

import { isStream, iteratorOf } from "../../actors/actor/reply_stream.ts";
import { isNodeReadable } from "../../base/platform/stream_iterators.ts";
import { isActor } from "../../client/protocol/values.ts";

/** Cancels the streams in a value, and returns whether it had any. It runs no getters. */
export function cancelStreamsIn(answer: unknown): boolean {
  let hasStreams = false;
  const values = new Set([answer]);
  for (const value of values) {
    if (typeof value !== "object" || value === null || isActor(value)) continue;
    if (isStream(value)) {
      hasStreams = true;
      cancel(value).catch(() => {}); // it has failed, or has a reader that owns it
    } else {
      for (const part of partsOf(value)) values.add(part);
    }
  }
  return hasStreams;
}

function partsOf(value: object): Iterable<unknown> {
  if (ArrayBuffer.isView(value)) return [];
  if (value instanceof Map || value instanceof Set) return value.entries();
  return Object.keys(value).map((key) => Object.getOwnPropertyDescriptor(value, key)?.value);
}

async function cancel(stream: object): Promise<void> {
  if (isNodeReadable(stream)) stream.destroy();
  else await iteratorOf(stream)?.return?.();
}
