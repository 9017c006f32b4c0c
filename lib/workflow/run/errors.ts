/**
 * The errors of runs. A `label` is such as `run "7" of workflow "refund"`.
 *
 * @module
 */

import { PulsingRuntimeError } from "../../errors.ts";
import type { Entry } from "./history.ts";

/** Steps, sleeps and waits of one run. A replay reads them all. */
export const MAX_STEPS = 100_000;
/** Events of one run that no wait has taken yet. */
export const MAX_EVENTS = 1_024;
/** Characters of the name and of the id of an event. A run that is awake keeps every id. */
export const MAX_EVENT_TEXT = 1_024;

/** Refuses a call that the state of its run does not allow. */
export function wrongState(verb: string, label: string, why: string): Error {
  return new PulsingRuntimeError(`Cannot ${verb} ${label}: ${why}`, { kind: "wrong-state" });
}

/** What `cancel` throws in the workflow, and what `result` rejects with. */
export function cancelled(label: string): Error {
  return new PulsingRuntimeError(`Cannot finish ${label}: it was cancelled`, { kind: "cancelled" });
}

/** Aborts the steps that are open when their run ends. */
export function ended(label: string): Error {
  return new PulsingRuntimeError(`Cannot finish the step: ${label} has ended`, {
    kind: "cancelled",
  });
}

/** Aborts the steps of an instance that ends before its run. */
export function leftNode(label: string): Error {
  return new PulsingRuntimeError(`Cannot finish the step here: ${label} has left this node`, {
    kind: "not-owner",
    retryable: true,
  });
}

export function insideStep(kind: Entry["kind"], name: string, outer: string): Error {
  return new TypeError(
    `Cannot begin ${kind} "${name}" inside step "${outer}": a replay skips the code of steps, ` +
      "so move it out into the workflow",
  );
}

export function changedKind(label: string, { step, kind }: Entry, now: Entry["kind"]): Error {
  return new PulsingRuntimeError(
    `Cannot replay ${label}: "${step}" was a ${kind} and is a ${now} now, give the ${now} ` +
      "another name and call retry()",
    { kind: "not-deterministic" },
  );
}

export function tooManySteps(label: string): Error {
  return new PulsingRuntimeError(
    `Cannot continue ${label}: it has ${MAX_STEPS} steps, sleeps and waits, let a long loop ` +
      "start a new run and return",
    { kind: "limit-exceeded" },
  );
}

export function tooManyEvents(label: string): Error {
  return new PulsingRuntimeError(
    `Cannot send to ${label}: it has ${MAX_EVENTS} events that no waitFor() has taken, check ` +
      "their names or send again later",
    { kind: "limit-exceeded", retryable: true },
  );
}

export function tooLongEventText(label: string): Error {
  return new PulsingRuntimeError(
    `Cannot send to ${label}: the name or the id has more than ${MAX_EVENT_TEXT} characters, ` +
      "put the data into the value",
    { kind: "limit-exceeded" },
  );
}
