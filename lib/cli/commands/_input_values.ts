/**
 * The values that `topic` and `queue` send.
 *
 * @module
 */

import { parseValue } from "../arguments.ts";
import type { Terminal } from "../terminal.ts";

/** Parses the values of a flag before it yields any. `-` stands for each line of the input. */
export async function* valuesOf(
  texts: readonly string[],
  terminal: Terminal,
): AsyncGenerator<unknown> {
  yield* texts.filter((text) => text !== "-").map(parseValue);
  if (!texts.includes("-")) return;
  for await (const line of terminal.lines()) if (line.trim() !== "") yield parseValue(line);
  terminal.signal.throwIfAborted();
}
