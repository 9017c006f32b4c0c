/** What each contestant in JavaScript does. `ray_pool.py` does the same in Python. */

import { expectCount } from "../harness.ts";
import { compute, type Item } from "./item.ts";

/** Computes all items, and reports the result of each. */
export type MapItems = (
  items: IterableIterator<Item>,
  onResult: (seed: number, result: number) => void,
) => Promise<unknown>;

const TRIAL_STEPS = 200_000;
const TRIALS = 300;

/** The commands that all contestants have. */
export function workload(map: MapItems): Record<string, (...args: number[]) => unknown> {
  return { stepsPerMs, rate: (count, steps) => rate(map, count, steps) };
}

/** Feeds a pool through some callers, each of which waits for one item at a time. */
export function mapWithCallers(callers: readonly ((item: Item) => Promise<number>)[]): MapItems {
  return (items, onResult) =>
    Promise.all(callers.map(async (call) => {
      for (const item of items) onResult(item.seed, await call(item));
    }));
}

/** Takes the fastest of many short trials, since other programs may interrupt some. */
function stepsPerMs(): number {
  let leastMs = Infinity;
  let seed = 0;
  for (let trial = 0; trial < TRIALS; trial++) {
    const began = performance.now();
    seed = compute({ seed, steps: TRIAL_STEPS });
    leastMs = Math.min(leastMs, performance.now() - began);
  }
  return TRIAL_STEPS / leastMs;
}

/** Returns items a second. A result is linear in its seed, so two of them are enough to check all. */
async function rate(map: MapItems, count: number, steps: number): Promise<number> {
  const offset = compute({ seed: 0, steps });
  const factor = compute({ seed: 1, steps }) - offset;
  const timesRight = new Uint8Array(count);
  const began = performance.now();
  await map(itemsOf(count, steps), (seed, result) => {
    const isRight = result === ((Math.imul(seed, factor) + offset) | 0);
    if (isRight) timesRight[seed] = (timesRight[seed] ?? 0) + 1;
  });
  const seconds = (performance.now() - began) / 1_000;
  expectCount(timesRight.filter((times) => times === 1).length, count);
  return count / seconds;
}

function* itemsOf(count: number, steps: number): Generator<Item> {
  for (let seed = 0; seed < count; seed++) yield { seed, steps };
}
