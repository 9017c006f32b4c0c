/** What each contestant in JavaScript does. `ray_pool.py` does the same in Python. */

import { compute, type Item } from "./item.ts";

/** Computes all items, and reports the result of each. */
export type MapItems = (
  items: IterableIterator<Item>,
  onResult: (seed: number, result: number) => void,
) => Promise<unknown>;

const TRIAL_BYTES = 1_000_000;
const TRIALS = 300;

/** The commands that all contestants have. */
export function workload(map: MapItems): Record<string, (...args: number[]) => unknown> {
  return { bytesPerMs, rate: (count, bytes) => rate(map, count, bytes) };
}

/** Feeds a pool through some callers, each of which waits for one item at a time. */
export function mapWithCallers(callers: readonly ((item: Item) => Promise<number>)[]): MapItems {
  return (items, onResult) =>
    Promise.all(callers.map(async (call) => {
      for (const item of items) onResult(item.seed, await call(item));
    }));
}

/** Takes the fastest of many short trials, since other programs may interrupt some. */
function bytesPerMs(): number {
  let leastMs = Infinity;
  let seed = 0;
  for (let trial = 0; trial < TRIALS; trial++) {
    const began = performance.now();
    seed = compute({ seed, bytes: TRIAL_BYTES });
    leastMs = Math.min(leastMs, performance.now() - began);
  }
  return TRIAL_BYTES / leastMs;
}

/** Returns items a second, if each item has had the right result exactly once. */
async function rate(map: MapItems, count: number, bytes: number): Promise<number> {
  const first = compute({ seed: 0, bytes });
  const timesRight = new Uint8Array(count);
  const began = performance.now();
  await map(itemsOf(count, bytes), (seed, result) => {
    const isRight = result === ((first + seed) | 0);
    if (isRight) timesRight[seed] = (timesRight[seed] ?? 0) + 1;
  });
  const seconds = (performance.now() - began) / 1_000;
  if (timesRight.every((times) => times === 1)) return count / seconds;
  throw new Error("Cannot trust the bench: some results are wrong or missing");
}

function* itemsOf(count: number, bytes: number): Generator<Item> {
  for (let seed = 0; seed < count; seed++) yield { seed, bytes };
}
