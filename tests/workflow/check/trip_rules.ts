/** The promises of workflows, checked against what the callers and the steps of a run have seen. */

import { isDeepStrictEqual } from "node:util";
import type * as pul from "../../../mod.ts";
import type { Call as AnyCall } from "../../entity/check/callers.ts";
import type { Note } from "./trace.ts";
import { ITEMS } from "./trip.ts";

export type Method =
  | "start"
  | "startAgain"
  | "send"
  | "sendAgain"
  | "sendLast"
  | "output"
  | "result"
  | "status"
  | "cancel"
  | "retry";

/** What a call has learnt. A reader adds to it as it reads, since its node may die. */
export interface Sight {
  isNew?: boolean;
  /** The event that was sent, which is also its id. */
  event?: string;
  output?: { readonly from: number; readonly events: pul.OutputEvent[]; isWhole: boolean };
  outcome?: Outcome;
  status?: pul.RunStatus;
}

export type Outcome =
  | { readonly state: "done"; readonly trail: readonly string[] }
  | { readonly state: "failed" | "cancelled"; readonly message: string };

export type Call = AnyCall<Method, Sight>;

/** All that is known about a run that has ended. */
export interface Story {
  readonly calls: readonly { readonly call: Call; readonly sight: Sight }[];
  /** Those of the run, and the faults. */
  readonly notes: readonly Note[];
  /** As they were read in the end. */
  readonly status: pul.RunStatus;
  readonly outcome: Outcome;
  readonly output: readonly pul.OutputEvent[];
}

/** `status` shows no more attempts of a step. */
const SHOWN_ATTEMPTS = 20;

const RULES: Readonly<Record<string, (story: Story) => Iterable<string>>> = {
  "a run starts once": starts,
  "every execution gets the same outcomes": forks,
  "a stored step has run to its end": unfinishedSteps,
  "a stored step never runs again": repeatedSteps,
  "every attempt is stored before it runs": unknownAttempts,
  "no attempt is lost while its node lives and is not cut off": lostAttempts,
  "no step begins while another attempt of it lives": overlappingAttempts,
  "all readers get the same result": otherResults,
  "all readers get the same output": otherOutputs,
  "the output of a step is that of its stored attempt": strayItems,
  "events are taken once": doubledEvents,
  "events are taken in order, and none is skipped": skippedEvents,
  "status shows what stays": revokedSteps,
  "a run is cancelled if and only if it was asked in time": wrongCancels,
};

/** Each begins with the promise that is broken. */
export function violationsOf(story: Story): string[] {
  return Object.entries(RULES).flatMap(([promise, rule]) =>
    Array.from(rule(story), (detail) => `${promise}: ${detail}`)
  );
}

function* starts({ calls }: Story): Iterable<string> {
  const firsts = calls.filter(({ sight }) => sight.isNew).map(({ call }) => call.id);
  if (firsts.length > 1) yield `${firsts} have each started it`;
}

/** A step begins only when all that led to it is stored, so no crash takes a trail back. */
function* forks(story: Story): Iterable<string> {
  const longest = trailOf(story);
  for (const trail of trailsOf(story)) {
    const at = trail.findIndex((outcome, index) => outcome !== longest[index]);
    if (at >= 0) yield `outcome ${at} was "${trail[at]}" and "${longest[at]}"`;
  }
}

function* unfinishedSteps(story: Story): Iterable<string> {
  for (const [step, token] of resultsIn(trailOf(story))) {
    const hasEnded = story.notes.some((note) => note.kind === "ended" && note.token === token);
    const isOwn = begunIn(story).some((note) => note.token === token && note.step === step);
    if (!hasEnded || !isOwn) yield `${step} has the result ${token}`;
  }
}

/**
 * An execution that has stored an attempt and is then frozen or replaced may begin it at any time.
 * No other may begin a step whose result a later step has seen.
 */
function* repeatedSteps({ notes, status }: Story): Iterable<string> {
  const executions = new Set<string>();
  const mayBeLate = new Map<string, Set<string>>();
  for (const note of notes) {
    executions.add(note.execution);
    if (note.kind !== "began") continue;
    if (mayBeLate.get(note.step)?.delete(note.execution) === false) yield note.step;
    for (const [step] of resultsIn(note.trail)) {
      if (!mayBeLate.has(step)) mayBeLate.set(step, new Set(executions));
      mayBeLate.get(step)!.delete(note.execution);
    }
  }
  for (const { step, history } of status.steps) {
    if (history.slice(0, -1).some(({ state }) => state === "done")) yield `${step}, as stored`;
  }
}

function* unknownAttempts(story: Story): Iterable<string> {
  for (const [step, notes] of Map.groupBy(begunIn(story), (note) => note.step)) {
    const { length } = story.status.steps.find((one) => one.step === step)?.history ?? [];
    if (length < Math.min(notes.length, SHOWN_ATTEMPTS)) {
      yield `${step} ran ${notes.length} times, and ${length} are stored`;
    }
    if (notes.some(({ stepId }) => stepId !== notes[0]!.stepId)) yield `${step} has two ids`;
  }
}

function* lostAttempts({ notes, status }: Story): Iterable<string> {
  for (const { step, history } of status.steps) {
    for (const { state, nodeId, endedAt = Infinity } of history) {
      const hadFault = notes.some((note) =>
        note.kind === "fault" && note.nodeId === nodeId && note.at <= endedAt
      );
      if (state === "lost" && !hadFault) yield `${step} on node ${nodeId}`;
    }
  }
}

/** The earlier attempt may have been aborted, or the node of either may have had a fault. */
function* overlappingAttempts(story: Story): Iterable<string> {
  const living = new Map<string, Note & { kind: "began" }>();
  const faulty = new Set<string>();
  // The end of a run aborts its attempts, and a retry does not wait until their nodes know.
  const isRetried = story.calls.some(({ call }) => mayHaveRetried(story, call));
  const isAbortedLater = (token: string) =>
    isRetried && story.notes.some((note) => note.kind === "aborted" && note.token === token);
  for (const note of story.notes) {
    if (note.kind === "fault") faulty.add(note.nodeId);
    else if (note.kind === "began") {
      for (const { step, nodeId, token } of living.values()) {
        if (step !== note.step || faulty.has(nodeId) || faulty.has(note.nodeId)) continue;
        if (!isAbortedLater(token)) yield `${step} as ${note.token} beside ${token}`;
      }
      living.set(note.token, note);
    } else if (note.kind !== "execution") living.delete(note.token);
  }
}

function* otherResults(story: Story): Iterable<string> {
  const { outcome: last, status } = story;
  if (last.state !== status.state) yield `it is ${status.state}, and its result is ${last.state}`;
  for (const { call, sight: { outcome = last } } of story.calls) {
    if (outcome.state === "failed" && mayHaveRetried(story, call)) continue;
    if (!isDeepStrictEqual(outcome, last)) yield `${call.id} got ${JSON.stringify(outcome)}`;
  }
}

function* otherOutputs(story: Story): Iterable<string> {
  if (story.output.some(({ index }, at) => index !== at)) yield "its indexes have a gap";
  if (story.output.length !== story.status.outputLength) yield "status has another length";
  for (const { call, sight: { output } } of story.calls) {
    if (output === undefined) continue;
    const { from, events, isWhole } = output;
    const end = isWhole && !mayHaveRetried(story, call) ? Infinity : from + events.length;
    if (isDeepStrictEqual(events, story.output.slice(from, end))) continue;
    yield `${call.id} got ${JSON.stringify(events)} from ${from} on`;
  }
}

function* strayItems(story: Story): Iterable<string> {
  const shown = new Map<string, string[]>();
  for (const event of story.output) {
    const items = shown.get(event.step) ?? [];
    shown.set(event.step, event.kind !== "item" ? [] : [...items, `${event.value}`]);
    if (event.kind !== "item") continue;
    const [token] = (items[0] ?? `${event.value}`).split("/");
    if (event.value !== `${token}/${items.length}`) yield `${event.value} follows [${items}]`;
  }
  for (const [step, token] of resultsIn(trailOf(story))) {
    const length = step.startsWith("stream") ? ITEMS : 0;
    const [items, wanted] = [
      shown.get(step) ?? [],
      Array.from({ length }, (_, n) => `${token}/${n}`),
    ];
    if (!isDeepStrictEqual(items, wanted)) yield `${step}=${token} shows [${items}]`;
  }
}

function* doubledEvents(story: Story): Iterable<string> {
  const taken = takenIn(story);
  for (const [at, event] of taken.entries()) {
    if (taken.indexOf(event) < at) yield `${event} was taken twice`;
    if (!story.calls.some(({ sight }) => sight.event === event)) yield `${event} was never sent`;
  }
}

function* skippedEvents(story: Story): Iterable<string> {
  const [taken, sends] = [takenIn(story), story.calls.filter(({ sight }) => sight.event)];
  for (const [at, event] of taken.entries()) {
    const began = sends.find(({ sight }) => sight.event === event)?.call.began ?? 0;
    for (const { call, sight } of sends) {
      const isEarlier = call.answer !== undefined && call.ended! < began;
      if (isEarlier && !taken.slice(0, at).includes(sight.event!)) {
        yield `${sight.event} was stored before ${event} was sent`;
      }
    }
  }
}

function* revokedSteps({ calls, status }: Story): Iterable<string> {
  for (const { call, sight } of calls) {
    for (const [at, step] of sight.status?.steps.entries() ?? []) {
      const last = status.steps[at];
      const isKept = step.state === "done"
        ? isDeepStrictEqual(step, last)
        : step.step === last?.step;
      if (!isKept) yield `${call.id} saw ${step.step} ${step.state}`;
    }
  }
}

function* wrongCancels(story: Story): Iterable<string> {
  const { calls, status: { state } } = story;
  const cancels = calls.map(({ call }) => call).filter(({ method }) => method === "cancel");
  if (state === "cancelled" && cancels.length === 0) yield "nobody has asked";
  for (const cancel of cancels.filter(({ answer }) => answer && state !== "cancelled")) {
    const isIgnored = hadWorkAfter(story, cancel) && !mayHaveRetried(story, cancel);
    if (isIgnored) yield `it is ${state} after ${cancel.id}`;
  }
}

/**
 * Whether a later `status` found the run waiting or with steps yet to begin, or the run took an
 * event that was sent later. For a run that only had to return, a cancel may come too late.
 */
function hadWorkAfter(story: Story, { ended }: Call): boolean {
  const earlier = story.calls.filter(({ call }) => call.began < ended!);
  const later = story.calls.filter(({ call }) => call.began > ended!);
  const sentEarlier = new Set(earlier.map(({ sight }) => sight.event));
  const trail = trailOf(story);
  return later.some(({ sight: { status, event } }) => {
    if (status === undefined) return !sentEarlier.has(event) && trail.includes(`took ${event}`);
    if (status.state !== "running") return status.state === "waiting";
    return resultsIn(trail).some(([step]) => !status.steps.some((one) => one.step === step));
  });
}

/** Whether a `retry` may have taken effect after a call began. One that failed may do so late. */
function mayHaveRetried({ calls }: Story, { began }: Call): boolean {
  return calls.some(({ call: { method, answer, ended, error } }) =>
    method === "retry" && (answer ? ended! > began : Object(error).kind !== "wrong-state")
  );
}

function begunIn({ notes }: Story): (Note & { kind: "began" })[] {
  return notes.filter((note) => note.kind === "began");
}

function trailsOf(story: Story): (readonly string[])[] {
  const trails = begunIn(story).map(({ trail }) => trail);
  return story.outcome.state === "done" ? [...trails, story.outcome.trail] : trails;
}

function trailOf(story: Story): readonly string[] {
  return trailsOf(story).reduce((a, b) => b.length > a.length ? b : a, []);
}

function resultsIn(trail: readonly string[]): [step: string, token: string][] {
  return trail.filter((one) => one.includes("=")).map((one) => one.split("=") as [string, string]);
}

function takenIn(story: Story): string[] {
  return trailOf(story).filter((one) => one.startsWith("took ")).map((one) => one.slice(5));
}
