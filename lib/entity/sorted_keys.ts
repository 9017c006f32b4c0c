/**
 * Texts in the order of their UTF-8 bytes, which is the order of all storages.
 *
 * @module
 */

/** A chunk is split at this length, so that an insertion moves few keys. */
const MAX_CHUNK = 1_024;

/** Compares well-formed texts. JavaScript's `<` puts surrogate pairs before U+E000 to U+FFFF. */
export function compareUtf8(one: string, other: string): number {
  const shared = Math.min(one.length, other.length);
  let at = 0;
  while (at < shared && one.charCodeAt(at) === other.charCodeAt(at)) at++;
  return (one.codePointAt(at) ?? -1) - (other.codePointAt(at) ?? -1);
}

/** A sorted set. */
export class SortedKeys {
  /** None is empty. */
  readonly #chunks: string[][] = [];

  /** @param key Is not in the set. */
  add(key: string): void {
    const { chunk, number, index } = this.#find((one) => compareUtf8(one, key) < 0);
    if (chunk === undefined) return void this.#chunks.push([key]);
    chunk.splice(index, 0, key);
    if (chunk.length >= MAX_CHUNK) this.#chunks.splice(number + 1, 0, chunk.splice(MAX_CHUNK / 2));
  }

  /** @param key Is in the set. */
  delete(key: string): void {
    const { chunk, number, index } = this.#find((one) => compareUtf8(one, key) < 0);
    chunk?.splice(index, 1);
    if (chunk?.length === 0) this.#chunks.splice(number, 1);
  }

  /** The keys that begin with `prefix` and come after `after`. The set may change meanwhile. */
  *within(prefix: string, after: string | undefined): Generator<string> {
    const isPassed = (key: string) =>
      compareUtf8(key, prefix) < 0 || (after !== undefined && compareUtf8(key, after) <= 0);
    for (;;) {
      const { chunk, index } = this.#find(isPassed);
      after = chunk?.[index];
      if (!after?.startsWith(prefix)) return;
      yield after;
    }
  }

  /** The place of the first key that is not passed, or the end of the last chunk. */
  #find(isPassed: (key: string) => boolean) {
    const passed = countWhile(this.#chunks, (chunk) => isPassed(chunk.at(-1) ?? ""));
    const number = Math.min(passed, this.#chunks.length - 1);
    const chunk = this.#chunks[number];
    return { chunk, number, index: countWhile(chunk ?? [], isPassed) };
  }
}

/** Binary search: how many items at the start of an array pass a test that all later ones fail. */
function countWhile<T>(items: readonly T[], test: (item: T) => boolean): number {
  let [low, high] = [0, items.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (test(items[middle] as T)) low = middle + 1; // `middle` is below the length
    else high = middle;
  }
  return low;
}
