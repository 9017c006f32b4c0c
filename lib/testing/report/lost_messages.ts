/** Finds messages that never arrived, and work that ended before it had sent them. */

import type { Place, TracedCall, TraceEvent } from "../trace/trace.ts";
import { type CallIndex, mainEffects, methodOf, nameOf, stagesOf, textOf } from "./call_index.ts";
import { type Clue, effectsText } from "./clue.ts";
import { seconds } from "./text_formatting.ts";

/** By method, what most of its calls send, and up to how long after their end they do. */
type Habits = ReadonlyMap<string, ReadonlyMap<string, number>>;

/**
 * A call or a record was sent, but nobody has got it or an equal one since.
 *
 * @param old The events that are too old for their messages to be still under way.
 */
export function* lostMessages(run: CallIndex, old: readonly TraceEvent[]): Generator<Clue> {
  const read = new Set(run.events.map(({ post }) => post?.role !== "send" && post?.channel));
  const delivered = new Set(run.deliveries.map(postText));
  const named = new Set<string>();
  for (const event of old) {
    const { call, post } = event;
    const isLost = call === undefined
      ? event.kind === "queue" && post?.role === "send" && read.has(post.channel) &&
        !delivered.has(postText(event))
      : call.sent === event && isLostCall(run, call);
    if (!isLost) continue;
    const what = contentOf(event);
    const sender = call === undefined ? event.cause : call.parent;
    const stored = sender ? mainEffects(run.effectsOf(sender).filter(isStored)) : [];
    // The caller of an ask learns of the loss, which is harmless unless its work is half done.
    if (named.has(what) || (call?.kind === "ask" && stored.length === 0)) continue;
    named.add(what);
    const before = sender && stored.length > 0
      ? ` The rest of #${sender.number} ${sender.message} took effect: ${
        effectsText(sender, stored)
      }.`
      : "";
    yield {
      text: `${what} was lost: ${nameOf(event)} sent it at ${seconds(event.atMs)}, ` +
        `${fateOf(run, event)}, and nobody sent it again.${before}`,
      names: [call?.target ?? post?.channel ?? "", ...stored.map(({ call }) => call.target)],
      events: [event, call?.settled, ...stored.flatMap(({ call }) => stagesOf(call))],
    };
  }
}

/**
 * A handler hangs, or a crash has ended its work halfway.
 *
 * @param whole The run before it was shrunk, whose calls show what a method usually sends.
 */
export function* unfinishedWork(
  run: CallIndex,
  old: readonly TraceEvent[],
  whole: CallIndex,
): Generator<Clue> {
  const habits = habitsOf(whole);
  for (const event of old) {
    const { call } = event;
    if (call?.begun !== event) continue;
    const crash = run.crashAfter(event);
    if (crash === undefined && call.finished !== undefined) continue;
    const done = mainEffects(run.effectsOf(call));
    const unsent = crash ? unsentBy(run, call, habits, crash) : [];
    if (call.finished !== undefined && unsent.length === 0) continue;
    if (crash && (done.length === 0 || isMadeUp(run, call, unsent, crash))) continue;
    const what = `#${call.number} ${call.message}`;
    const why = crash ? `its node crashed at ${seconds(crash.atMs)}` : "it still waits";
    const sentences = [
      `${nameOf(event)} never finished ${call.finished ? `the work of ${what}` : what}: ${why}.`,
      done.length > 0 && `Only this part took effect: ${effectsText(call, done)}.`,
      unsent.length > 0 && `A message was lost between storing and sending: other calls of ` +
        `${methodOf(call)} go on to ${unsent.join(" and ")}.`,
      crash && !habits.has(methodOf(call)) &&
      "If it was to send a message next, that was lost between storing and sending.",
    ];
    const calls = [call, ...done.map((effect) => effect.call)];
    const channels = unsent.flatMap((key) => /^send to (.*")/.exec(key)?.[1] ?? []);
    const isAboutChannels = channels.length > 0 && channels.length === unsent.length;
    yield {
      text: sentences.filter(Boolean).join(" "),
      names: isAboutChannels ? channels : calls.map(({ target }) => target),
      events: calls.flatMap(stagesOf),
    };
  }
}

/** A message of a topic has not reached a reader that had been opened before. */
export function* missedMessages(run: CallIndex, old: readonly TraceEvent[]): Generator<Clue> {
  const keyOf = (reader: Place, event: TraceEvent) => `${nameOf(reader)} ${postText(event)}`;
  const received = new Set(
    run.events.filter(({ post }) => post?.role === "receive").map((event) => keyOf(event, event)),
  );
  const readers = new Map<string, TraceEvent>();
  for (const event of old.filter(({ kind }) => kind === "topic")) {
    if (event.post?.role === "subscribe") readers.set(keyOf(event, event), event);
    if (event.post?.role !== "send") continue;
    const { channel, message } = event.post;
    for (const reader of readers.values()) {
      if (reader.post?.channel !== channel || received.has(keyOf(reader, event))) continue;
      const { state = "running" } = run.events.findLast(({ lane, state, atMs }) =>
        state && lane === reader.lane && atMs <= event.atMs
      ) ?? {};
      const when = seconds(event.atMs) + (state === "running"
        ? ""
        : `, while ${reader.lane} was ${state === "frozen" ? state : "down"}`);
      const text = `${nameOf(reader)} never received ${message}, which ${nameOf(event)} sent to ` +
        `${channel} at ${when}. Topics are not durable: a fault can lose their messages.`;
      yield { text, names: [reader.who], events: [event] };
    }
  }
}

function isLostCall(run: CallIndex, call: TracedCall): boolean {
  const isAnswered = call.settled?.isBad === false; // by an interceptor, for example
  return !isAnswered &&
    !run.alike(call).some(({ number, begun }) => number >= call.number && begun);
}

function isStored({ kind }: { readonly kind: string }): boolean {
  return kind !== "message";
}

function fateOf(run: CallIndex, sent: TraceEvent): string {
  const failure = sent.call?.settled?.text.match(/fail: (\S+)/)?.[1];
  if (failure !== undefined) return `it failed with ${failure}`;
  const crash = run.crashAfter(sent) ??
    run.events.find(({ state, atMs }) => state === "killed" && atMs >= sent.atMs);
  return crash ? `${crash.lane} crashed at ${seconds(crash.atMs)}` : "it never arrived";
}

function habitsOf(run: CallIndex): Habits {
  const working = run.calls.filter((call) =>
    call.finished?.isBad === false && run.effectsOf(call).length > 0
  );
  return new Map([...Map.groupBy(working, methodOf)].map(([method, calls]) => {
    const outputs = Map.groupBy(calls.flatMap((call) => outputsOf(run, call)), ({ key }) => key);
    const usual = [...outputs].filter(([, { length }]) => length > calls.length / 2)
      .map(([key, all]) =>
        [key, all.reduce((most, one) => Math.max(most, one.afterMs), 0)] as const
      );
    return [method, new Map(usual)];
  }));
}

/**
 * What a call has sent, and how long after its end. A retry does not count.
 *
 * The key tells the second message of a kind from the first.
 */
function outputsOf(run: CallIndex, call: TracedCall): { key: string; afterMs: number }[] {
  const distinct = new Map(run.sentBy(call).map((sent) => [contentOf(sent), sent]));
  return [...Map.groupBy(distinct.values(), actionOf)].flatMap(([action, events]) =>
    events.map(({ atMs }, index) => ({
      key: index === 0 ? action : `${action} ${index === 1 ? "again" : `${index + 1} times`}`,
      afterMs: atMs - (call.finished?.atMs ?? atMs),
    }))
  );
}

/** What other calls of the method send, and this one had no time for before a crash. */
function unsentBy(run: CallIndex, call: TracedCall, habits: Habits, crash: TraceEvent): string[] {
  const sent = new Set(outputsOf(run, call).map(({ key }) => key));
  const spareMs = call.finished === undefined ? 0 : Math.max(1, crash.atMs - call.finished.atMs);
  return [...habits.get(methodOf(call)) ?? []]
    .filter(([key, afterMs]) => !sent.has(key) && afterMs >= spareMs).map(([key]) => key);
}

/** Whether the rest was sent after a crash: by a retry of the call, or by its actor on its own. */
function isMadeUp(run: CallIndex, call: TracedCall, unsent: string[], crash: TraceEvent): boolean {
  const retries = run.alike(call).filter(({ number, finished }) =>
    number > call.number && finished
  );
  if (unsent.length === 0) return retries.length > 0;
  const later = [undefined, ...retries].flatMap((sender) => run.sentBy(sender))
    .filter(({ who, atMs }) => who === call.target && atMs >= crash.atMs).map(actionOf);
  return unsent.every((key) => later.some((action) => key.startsWith(action)));
}

function actionOf({ call, post }: TraceEvent): string {
  return call === undefined ? `send to ${post?.channel}` : `call ${methodOf(call)}()`;
}

function contentOf(sent: TraceEvent): string {
  return sent.call === undefined ? postText(sent) : textOf(sent.call);
}

function postText({ post }: TraceEvent): string {
  return `${post?.message} for ${post?.channel}`;
}
