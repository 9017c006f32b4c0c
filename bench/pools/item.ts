/** The work of one item. The threads of the peers import this module. */

/** One number to compute. */
export interface Item {
  readonly seed: number;
  readonly steps: number;
}

/** Runs a linear congruential generator. Each step needs the result of the one before. */
export function compute({ seed, steps }: Item): number {
  let value = seed | 0;
  for (let step = 0; step < steps; step++) value = (Math.imul(value, 1_664_525) + 12_345) | 0;
  return value;
}
