/** The drawn shape of a workflow whose path forks at every result. */

import type { Draws } from "../../../robustness/simulation/draws.ts";

export const ITEMS = ["ann", "bob", "cy", "dee"] as const;

/** An `"agent"` asks a model, which calls a tool and then answers. */
export type Kind = "step" | "wait" | "child" | "agent";

export interface Plan {
  readonly id: string;
  /**
   * How the calls of an item get their key. With `"item"`, all have it from `run.item`, and their
   * names recur. With `"mixed"`, some stages have a key and the others none.
   */
  readonly keys: "none" | "mixed" | "option" | "item";
  /** The kinds of the names that an item chooses from. */
  readonly kinds: readonly Kind[];
  /** How many items are worked on at once. */
  readonly lanes: number;
  /** What precedes each item without a key, under the name {@link PAGE}. */
  readonly page: "none" | "step" | "wait";
  /** Whether a step without a key follows the items, under the name {@link SUMMARY}. */
  readonly hasSummary: boolean;
  /** Whether a failed item makes one more call. */
  readonly hasCleanUp: boolean;
  /** With `"atOnce"`, the first failure ends the run. */
  readonly throws: "atOnce" | "first" | "own";
}

/** No result changes which of these calls is which, so `keep` is true for them. */
export const PAGE = "page";
export const SUMMARY = "summary";

export function drawPlan(draws: Draws, id: string): Plan {
  const lanes = draws.pick([1, 1, 2, 3]);
  const kinds = ["step", "step", "step", "step", "wait", "wait", "child", "agent"] as const;
  return {
    id,
    keys: draws.pick(["none", "mixed", "mixed", "option", "item", "item"] as const),
    kinds: draws.some(kinds, 3),
    lanes,
    // Lanes must not wait for the same event.
    page: draws.pick(["none", "step", lanes === 1 ? "wait" : "step"] as const),
    hasSummary: draws.int(1, 3) === 1,
    hasCleanUp: draws.int(1, 3) === 1,
    throws: draws.pick(["atOnce", "first", "first", "own", "own"] as const),
  };
}

/** Mixes a text into a number, so that a workflow can choose by what it has seen. */
export function hash(text: string): number {
  let value = 2_166_136_261;
  for (const char of text) value = Math.imul(value ^ char.charCodeAt(0), 16_777_619);
  value = Math.imul(value ^ value >>> 15, 2_246_822_507);
  return (value ^ value >>> 13) >>> 0;
}
