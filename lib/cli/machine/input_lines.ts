/**
 * Splits the standard input into lines.
 *
 * @module
 */

import { untilAborted } from "../../system/services/waiting.ts";

/** Only a line feed ends a line. `node:readline` also splits at U+2028, which JSON may contain. */
export async function* linesOf(
  chunks: AsyncIterable<string>,
  signal: AbortSignal,
): AsyncGenerator<string> {
  const iterator = chunks[Symbol.asyncIterator]();
  let rest = "";
  for (;;) {
    const next = await untilAborted(iterator.next(), signal);
    if (next.done) break;
    const lines = next.value.split("\n");
    lines[0] = rest + lines[0];
    rest = lines.pop() ?? "";
    for (const line of lines) yield line.endsWith("\r") ? line.slice(0, -1) : line;
  }
  if (rest !== "") yield rest;
}
