/**
 * What the demo verifies at its end.
 *
 * @module
 */

import type { Note } from "./witness.ts";

/** One run, as its reader has seen it so far. */
export interface Reading {
  readonly user: string;
  readonly question: string;
  /** What the model answers. */
  readonly expected: readonly string[];
  /** The tokens since the last retry. */
  tokens: unknown[];
  /** The indexes of all events. */
  readonly indexes: number[];
  result?: string;
}

/** A claim, and the runs or steps that contradict it. */
export interface Check {
  readonly claim: string;
  readonly figures: string;
  readonly faults: readonly string[];
}

/** Compares what the readers got with the script, and with the notes of the witness. */
export function checksOf(readings: readonly Reading[], notes: readonly Note[]): Check[] {
  const usersWith = (isWrong: (one: Reading) => boolean) =>
    readings.filter(isWrong).map(({ user }) => user);
  const unfinished = usersWith(({ result, expected }) => result !== expected.join(""));
  const garbled = usersWith(({ tokens, expected, indexes }) =>
    JSON.stringify(tokens) !== JSON.stringify(expected) || indexes.some((index, at) => index !== at)
  );
  const [finished, repeated] = [new Set<string>(), new Set<string>()];
  for (const { event, user, step } of notes) {
    const name = `${user}'s ${step}`;
    if (event === "finished") finished.add(name);
    else if (event === "begun" && finished.has(name)) repeated.add(name);
  }
  const interrupted = notes.filter(({ event }) => event === "begun").length - finished.size;
  return [{
    claim: "every run finished",
    figures: `${readings.length - unfinished.length} of ${readings.length}`,
    faults: unfinished,
  }, {
    claim: "no finished step ran again",
    figures: `${finished.size} steps, and ${interrupted} interrupted and begun again`,
    faults: [...repeated],
  }, {
    claim: "no token was lost or doubled",
    figures: `${readings.flatMap(({ tokens }) => tokens).length} tokens, in order`,
    faults: garbled,
  }];
}
