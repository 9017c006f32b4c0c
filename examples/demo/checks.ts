/**
 * What the demo verifies at its end.
 *
 * @module
 */

import type { Token } from "./script.ts";
import type { Note } from "./witness.ts";

/** One run, as its reader has seen it so far. */
export interface Reading {
  readonly user: string;
  readonly question: string;
  /** What the model answers. */
  readonly expected: readonly string[];
  /** The tokens since the last retry. */
  tokens: Token[];
  /** The indexes of all events. */
  readonly indexes: number[];
  result?: string;
}

/** A step whose result was stored before the kill. */
export interface FinishedStep {
  readonly user: string;
  readonly step: string;
  /** The attempts that it had needed by then. More than one only if a process has stalled. */
  readonly attempts: number;
}

/** A claim, and the runs or steps that contradict it. */
export interface Check {
  readonly claim: string;
  readonly figures: string;
  readonly faults: readonly string[];
}

/** Compares what the readers got with the script, and with the notes of the witness. */
export function checksOf(
  readings: readonly Reading[],
  finished: readonly FinishedStep[],
  notes: readonly Note[],
): Check[] {
  const usersWith = (isWrong: (one: Reading) => boolean) =>
    readings.filter(isWrong).map(({ user }) => user);
  const unfinished = usersWith(({ result, expected }) => result !== expected.join(""));
  const garbled = usersWith(isGarbled);
  const repeated = finished.filter((step) => callsOf(step, notes) > step.attempts);
  return [{
    claim: "every run finished",
    figures: `${readings.length - unfinished.length} of ${readings.length}`,
    faults: unfinished,
  }, {
    claim: "no finished step ran again",
    figures: `${finished.length} steps had finished before the kill`,
    faults: repeated.map(({ user, step }) => `${user}'s ${step}`),
  }, {
    claim: "no token was lost or doubled",
    figures: `${readings.flatMap(({ tokens }) => tokens).length} tokens, in order`,
    faults: garbled,
  }];
}

function isGarbled({ tokens, expected, indexes }: Reading): boolean {
  const texts = tokens.map(({ text }) => text);
  const hasGap = indexes.some((index, position) => index !== position);
  return hasGap || JSON.stringify(texts) !== JSON.stringify(expected);
}

/** Counts the calls of a step's function. Their order tells nothing: a stalled process notes late. */
function callsOf({ user, step }: FinishedStep, notes: readonly Note[]): number {
  const begun = notes.filter(({ event }) => event === "begun");
  return begun.filter((note) => note.user === user && note.step === step).length;
}
