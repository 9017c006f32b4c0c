/** The names of a bucket's files. */

import { md5Hex } from "../service/md5.ts";

/** Names that need no escaping, not even where the file system ignores case. */
const PLAIN = /^[a-z0-9_-]{1,64}$/;

/** How many characters of any other name are kept, so that people recognize it. */
const SHOWN_LENGTH = 32;

/**
 * Makes a unique name for files and subjects from any name of a queue.
 *
 * @returns The name itself if it is plain. Otherwise its readable part, a dot, and its hash; plain
 * names have no dot.
 */
export function safeName(queue: string): string {
  if (PLAIN.test(queue)) return queue;
  const shown = queue.toLowerCase().replace(/[^a-z0-9_-]+/g, "-").slice(0, SHOWN_LENGTH);
  return `${shown}.${md5Hex(queue)}`;
}
