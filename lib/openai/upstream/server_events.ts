/**
 * Reads server-sent events. This is the only file that knows the package `eventsource-parser`.
 *
 * @module
 */

import { createParser } from "eventsource-parser";
import { broken } from "./server_failure.ts";

/** Ollama sends a whole tool call as one event. */
const MAX_EVENT_CHARS = 16_777_216;

/** Returns a function that takes the next text of a stream, and returns the data of its events. */
export function eventReader(): (text: string) => readonly string[] {
  const events: string[] = [];
  const parser = createParser({
    maxBufferSize: MAX_EVENT_CHARS,
    onEvent({ data }) {
      if (data !== "") events.push(data);
    },
    onError({ type, field, value }) {
      // Older versions of llama.cpp send errors in a field of their own.
      if (field === "error") events.push(`{"error":${value}}`);
      if (type !== "max-buffer-size-exceeded") return;
      throw broken(`an event exceeds ${MAX_EVENT_CHARS} characters`);
    },
  });
  return (text) => {
    parser.feed(text);
    return events.splice(0);
  };
}
