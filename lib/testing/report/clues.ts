/**
 * Looks in a trace for the patterns behind common mistakes of distributed programs.
 *
 * A clue states facts. It is no verdict, since a correct program may show the same pattern.
 *
 * @module
 */

import { changesOf } from "../trace/describe.ts";
import type { Place, TracedCall, TraceEvent } from "../trace/trace.ts";
import { seconds } from "./text_formatting.ts";

const MAX_PER_KIND = 2;
/** What is younger than this at the end of a run may still be under way. */
const RECENT_MS = 1_000;

/** Something suspicious, and the events that show it. */
export interface Clue {
  readonly text: string;
  readonly events: readonly (TraceEvent | undefined)[];
}

/** Finds the clues of a run that has ended at `endMs`. */
export function cluesOf(events: readonly TraceEvent[], endMs: number): Clue[] {
  const calls = events.flatMap((event) => event.call?.begun === event ? [event.call] : []);
  const old = events.filter(({ atMs }) => atMs < endMs - RECENT_MS);
  return [
    repeatedEffects(calls, events),
    lostState(events),
    unfinishedCalls(events, old),
    missedMessages(events, old),
  ].flatMap((clues) => [...clues.take(MAX_PER_KIND)]);
}

/** The same message has changed an actor twice: after a retry, or from the same role on two nodes. */
function* repeatedEffects(
  calls: readonly TracedCall[],
  all: readonly TraceEvent[],
): Generator<Clue> {
  const earlier = new Map<string, TracedCall>();
  for (const call of calls.filter(({ changes }) => changes)) {
    const what = `${call.target}.${call.message}`;
    const before = earlier.get(what);
    earlier.set(what, call);
    const why = before && whyRepeated(before, call, all);
    if (before === undefined || why === undefined) continue;
    const effects = [before, call].map(({ number, changes }) => `#${number} (${changes})`);
    const text = `${what} took effect twice, as ${effects.join(" and ")}. ${why}`;
    yield { text, events: [before, call].flatMap(stagesOf) };
  }
}

function whyRepeated(
  first: TracedCall,
  { sent }: TracedCall,
  all: readonly TraceEvent[],
): string | undefined {
  if (first.sent === undefined || first.sent.who !== sent?.who) return undefined;
  const isOneSender = first.sent.lane === sent.lane || /^(?:test|step \d+)$/.test(sent.who);
  if (isOneSender && !first.settled?.isBad) return undefined;
  if (isOneSender) {
    return `${nameOf(sent)} saw the first call fail although it ran, and sent it again.`;
  }
  return `Two nodes did the same work: ${nameOf(first.sent)} and ${nameOf(sent)}.` +
    doubtOf(first.sent, sent, all) + doubtOf(sent, first.sent, all);
}

/** A sentence if the node of an event took another node for dead at that time; else empty. */
function doubtOf({ lane, atMs }: TraceEvent, other: Place, all: readonly TraceEvent[]): string {
  const belief = all.findLast((one) =>
    one.kind === "member" && one.lane === lane && one.atMs <= atMs &&
    one.text.includes(`${other.lane} `)
  );
  if (!belief?.text.includes("dead")) return "";
  const doubt = belief.text.replace("believes", "had believed");
  return ` Since ${seconds(belief.atMs)}, ${lane} ${doubt}.`;
}

/** An actor has started again with other fields than its predecessor had. */
function* lostState(events: readonly TraceEvent[]): Generator<Clue> {
  for (const event of events) {
    const changes = event.start?.before && changesOf(event.start.before, event.start.fields);
    if (!changes) continue;
    const what = `${nameOf(event)} started again at ${seconds(event.atMs)}`;
    const hasWritten = events.some(({ kind, lane, who, atMs }) =>
      kind === "disk" && lane === event.lane && who === event.who && atMs <= event.atMs
    );
    const why = hasWritten ? "" : " It had written no file.";
    const text = `${what} without the state that it had before: ${changes}.${why}`;
    yield { text, events: [event] };
  }
}

/** A handler has not reached its end: it hangs, or its node has crashed halfway. */
function* unfinishedCalls(all: readonly TraceEvent[], old: readonly TraceEvent[]): Generator<Clue> {
  const sent = all.flatMap((event) => event.call?.sent === event ? [event.call] : []);
  const children = Map.groupBy(sent, ({ parent }) => parent);
  const crashes = all.filter(({ state }) => state === "killed");
  for (const event of old) {
    const { call } = event;
    if (call?.begun !== event || call.finished !== undefined) continue;
    const crash = crashes.find(({ lane, atMs }) => lane === event.lane && atMs >= event.atMs);
    const done = (children.get(call) ?? []).filter(({ changes }) => changes).slice(0, 3);
    if (crash !== undefined && done.length === 0) continue;
    const effects = done.map((one) => `${one.target}.${one.message} (${one.changes})`).join(", ");
    const why = crash ? `its node crashed at ${seconds(crash.atMs)}` : "it still waits";
    const text = `${nameOf(event)} never finished #${call.number} ${call.message}: ${why}.` +
      (effects && ` Only this part of its work took effect: ${effects}.`);
    yield { text, events: [call, ...done].flatMap(stagesOf) };
  }
}

/** A message of a topic has not reached a reader that had been opened before. */
function* missedMessages(all: readonly TraceEvent[], old: readonly TraceEvent[]): Generator<Clue> {
  const keyOf = (reader: Place, { post }: TraceEvent) =>
    `${nameOf(reader)} ${post?.channel} ${post?.message}`;
  const received = new Set(
    all.filter(({ post }) => post?.role === "receive").map((event) => keyOf(event, event)),
  );
  const readers = new Map<string, TraceEvent>();
  for (const event of old.filter(({ kind }) => kind === "topic")) {
    if (event.post?.role === "subscribe") readers.set(keyOf(event, event), event);
    if (event.post?.role !== "send") continue;
    const { channel, message } = event.post;
    for (const reader of readers.values()) {
      if (reader.post?.channel !== channel || received.has(keyOf(reader, event))) continue;
      const { state = "running" } = all.findLast(({ lane, state, atMs }) =>
        state && lane === reader.lane && atMs <= event.atMs
      ) ?? {};
      const when = seconds(event.atMs) + (state === "running"
        ? ""
        : `, while ${reader.lane} was ${state === "frozen" ? state : "down"}`);
      const text = `${nameOf(reader)} never received ${message}, which ${nameOf(event)} sent to ` +
        `${channel} at ${when}. Topics are not durable: a fault can lose their messages.`;
      yield { text, events: [event] };
    }
  }
}

function stagesOf({ sent, begun, finished, settled }: TracedCall): Clue["events"] {
  return [sent, begun, finished, settled];
}

function nameOf({ who, lane }: Place): string {
  return who === "" ? lane : `${who} on ${lane}`;
}
