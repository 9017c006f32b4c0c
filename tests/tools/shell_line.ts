/** Commands for `sh`, whose paths may have spaces and quotes. */

/** A line that `sh` reads as exactly these words. */
export function shellLine(words: readonly string[]): string {
  return words.map((word) => `'${word.replaceAll("'", "'\\''")}'`).join(" ");
}
