/** The promises about retries and events, checked against the trace of one errand that has ended. */

import type { ErrandNote, Got } from "./errand_notes.ts";

/** All that is known about a run that has ended. */
export interface Story {
  readonly notes: readonly ErrandNote[];
  /** As they were read in the end. */
  readonly trail: readonly Got[];
  readonly untaken: readonly string[];
}

/** A note with its position in the trace. */
type Placed<Kind> = ErrandNote & { readonly kind: Kind; readonly at: number };

/** A retry from an entry that was not refused. */
interface Retry extends Placed<"retrying"> {
  /** The position of its answer; `Infinity` if it got none. */
  readonly answeredAt: number;
  /** The first end of the entry that it names. */
  readonly fromEnd: Placed<"ended"> | undefined;
}

const RULES: Readonly<Record<string, (story: Story) => Iterable<string>>> = {
  "no finished step runs again under its stepId": repeatedSteps,
  "no step gets a new stepId unless a retry named it": renewedSteps,
  "a retry from a step runs it again": ignoredRetries,
  "no event is taken twice": doubledEvents,
  "no event is lost": lostEvents,
};

/** What a series of seeds has to reach, or it would show nothing. */
const CASES = {
  "a plain retry repeats an item beside a finished one": hasRepeatedItem,
  "a retry from a step is refused": (story) => notesOf(story, "refused").length > 0,
  "a retry without force runs a step again": (story) =>
    answered(story).some(({ force, from }) => !force && beginsOf(story, from).length > 0),
  "a forced retry runs a later step again": (story) =>
    renewals(story).some(({ old }) => retriesOf(story).every(({ from }) => from !== old.id)),
  "a retry begins at a step with a key": (story) =>
    answered(story).some(({ from }) => from.includes("=")),
  "a retry begins in a later round": (story) =>
    answered(story).some(({ from }) => from.includes(".")),
  "a retry gives the event of a list back": (story) =>
    answered(story).some(({ from, at }) =>
      from.includes("|") &&
      knownResults(story).some((known) => known.got.id === from && known.at < at)
    ),
  "a retry gets no answer": (story) => retriesOf(story).some((one) => one.answeredAt === Infinity),
  "an event waits through the end of a round": hasCarriedEvent,
} satisfies Record<string, (story: Story) => boolean>;

export const ERRAND_CASES: readonly string[] = Object.keys(CASES);

/** Each begins with the promise that is broken. */
export function violationsOf(story: Story): string[] {
  return Object.entries(RULES).flatMap(([promise, rule]) =>
    Array.from(new Set(rule(story)), (detail) => `${promise}: ${detail}`)
  );
}

/** Those of {@link ERRAND_CASES} that have happened to a run. */
export function casesOf(story: Story): string[] {
  return Object.entries(CASES).filter(([, holds]) => holds(story)).map(([name]) => name);
}

/**
 * An execution that has stored an attempt and is then frozen may begin it at any time. One that has
 * seen the result, or that starts after somebody has seen it, may not.
 */
function* repeatedSteps(story: Story): Iterable<string> {
  const startOf = new Map(notesOf(story, "execution").map(({ execution, at }) => [execution, at]));
  const results = Map.groupBy(knownResults(story), ({ got }) => got.stepId);
  for (const { id, stepId, execution, at } of notesOf(story, "began")) {
    const known = results.get(stepId) ?? [];
    const hasSeen = known.some((one) => one.execution === execution && one.at < at);
    if (hasSeen || known.some((one) => one.at < startOf.get(execution)!)) yield id;
    if (known.some(({ got }) => got.value !== known[0]!.got.value)) yield `${id} has two results`;
  }
}

/** One retry explains one new `stepId` of each step. Only a forced one repeats other finished steps. */
function* renewedSteps(story: Story): Iterable<string> {
  const finished = new Set(knownResults(story).map(({ got }) => got.stepId));
  const retries = retriesOf(story).sort((one, other) => one.answeredAt - other.answeredAt || 0);
  const used = new Set<string>();
  for (const { old, renewed } of renewals(story)) {
    const isFinished = finished.has(old.stepId);
    const reason = retries.find(({ call, from, force, at, answeredAt, fromEnd }) => {
      if (used.has(`${call} ${old.id}`) || at > renewed.at || answeredAt < old.at) return false;
      const isLater = fromEnd !== undefined && fromEnd.at < old.at && fromEnd.leg <= old.leg;
      return from === old.id || (isLater && (force || !isFinished));
    });
    if (reason === undefined) yield `${old.id}, which had ${isFinished ? "" : "not "}finished`;
    else used.add(`${reason.call} ${old.id}`);
  }
}

function* ignoredRetries(story: Story): Iterable<string> {
  for (const { call, from, at } of answered(story)) {
    const last = beginsOf(story, from).at(-1);
    if (last !== undefined && last.at < at) yield `${from} after ${call}`;
  }
}

/** Within one trail, and between two: only a retry from an earlier entry changes what a wait took. */
function* doubledEvents(story: Story): Iterable<string> {
  const sent = new Set(notesOf(story, "sending").map(({ event }) => event));
  for (const { trail } of trailsOf(story)) {
    const taken = eventsIn(trail).map(({ value }) => value);
    yield* taken.filter((event, index) => taken.indexOf(event) < index);
    yield* taken.filter((event) => !sent.has(event)).map((event) => `${event} was never sent`);
  }
  const firstRetriedLeg = Math.min(...retriesOf(story).map(({ fromEnd }) => fromEnd?.leg ?? 0));
  const takers = new Map<string, string>();
  for (const { id, leg, value } of trailsOf(story).flatMap(({ trail }) => eventsIn(trail))) {
    if (leg >= firstRetriedLeg) continue;
    if ((takers.get(value) ?? id) !== id) yield `${value} by ${takers.get(value)} and by ${id}`;
    takers.set(value, id);
  }
}

/** A stored event is in the last trail or is still there. No wait passes it over for a later one. */
function* lostEvents(story: Story): Iterable<string> {
  const taken = eventsIn(story.trail);
  const sendings = notesOf(story, "sending");
  for (const { event, at } of notesOf(story, "sent")) {
    const [name = ""] = event.split(" ");
    const index = taken.findIndex(({ value }) => value === event);
    if (index < 0 && !story.untaken.includes(name)) yield event;
    for (const { id, names, value } of index < 0 ? taken : taken.slice(0, index)) {
      const sendingAt = sendings.find((one) => one.event === value)?.at ?? 0;
      if (names?.includes(name) && at < sendingAt) yield `${id} took ${value} before ${event}`;
    }
  }
}

function hasRepeatedItem(story: Story): boolean {
  return notesOf(story, "read").some(({ trail, at }) =>
    notesOf(story, "began").some((note) =>
      note.at > at && note.id.includes("=") && trail.some(({ leg }) => leg === note.leg) &&
      beginsOf(story, note.id).some((first) => first.stepId === note.stepId && first.at < at)
    )
  );
}

/** Whether a later round has taken an event that was stored before an entry of the first one ended. */
function hasCarriedEvent(story: Story): boolean {
  const lastAt = notesOf(story, "began").findLast(({ id }) => !id.includes("."))?.at ?? 0;
  return notesOf(story, "sent").some(({ event, at }) =>
    at < lastAt && story.trail.some(({ id, value }) => value === event && id.includes("."))
  );
}

/** Each change of a step's `stepId`, with the first calls under the old id and the new one. */
function renewals(story: Story): { old: Placed<"began">; renewed: Placed<"began"> }[] {
  const ids = new Set(notesOf(story, "began").map(({ id }) => id));
  return [...ids].flatMap((id) => {
    const firsts = beginsOf(story, id);
    return firsts.slice(1).map((renewed, index) => ({ old: firsts[index]!, renewed }));
  });
}

/** The first call of a step under each of its `stepId`s. */
function beginsOf(story: Story, step: string): Placed<"began">[] {
  const calls = notesOf(story, "began").filter(({ id }) => id === step);
  return Array.from(Map.groupBy(calls, ({ stepId }) => stepId).values(), ([first]) => first!);
}

function retriesOf(story: Story): Retry[] {
  const refused = new Set(notesOf(story, "refused").map(({ call }) => call));
  return notesOf(story, "retrying").filter(({ call }) => !refused.has(call)).map((note) => ({
    ...note,
    answeredAt: notesOf(story, "retried").find(({ call }) => call === note.call)?.at ?? Infinity,
    fromEnd: notesOf(story, "ended").find(({ id }) => id === note.from),
  }));
}

function answered(story: Story): Retry[] {
  return retriesOf(story).filter(({ answeredAt }) => answeredAt < Infinity);
}

/** The trails that were stored at some time, with the position from which that is known. */
function trailsOf(story: Story): { trail: readonly Got[]; at: number; execution?: string }[] {
  const last = { trail: story.trail, at: Infinity };
  return [...notesOf(story, "began"), ...notesOf(story, "read"), last];
}

function knownResults(story: Story): { got: Got; at: number; execution: string | undefined }[] {
  return trailsOf(story).flatMap(({ trail, at, execution }) =>
    trail.map((got) => ({ got, at, execution }))
  );
}

function eventsIn(trail: readonly Got[]): Got[] {
  return trail.filter(({ names }) => names !== undefined);
}

function notesOf<Kind extends ErrandNote["kind"]>({ notes }: Story, kind: Kind): Placed<Kind>[] {
  return notes.flatMap((note, at) => note.kind === kind ? [{ ...note, at } as Placed<Kind>] : []);
}
