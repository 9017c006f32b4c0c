/**
 * Chooses the history for an answer of a chat: the earlier messages that the model gets with a new
 * question. It keeps or drops whole turns, shortens huge messages, and names the turns to leave out
 * if the provider refuses the rest. It changes nothing that is stored.
 *
 * The history is not a sliding window. Providers cache the start of a request, and some bind their
 * reasoning to it, so that start should rarely change. A history therefore grows until it exceeds a
 * bound, and then its oldest turns are cut off, down to half of that bound. For example, with a
 * bound of 50 messages, a history that has grown to 52 is cut to 24.
 *
 * If the model of an earlier answer had no room for a turn, that turn and all older ones are cut
 * too. That cut, and leaving out large results, are _guesses_. A single turn is _missing_ if a
 * later answer has worked only without it, or if it was too long by itself. A _trial_ is a history
 * that has all of that again, to find out whether the model accepts it by now. Only a turn that the
 * provider has blocked for its content stays out of it.
 *
 * A turn stores what its own answer has found out:
 *
 * - `lastCutId`: its model had no room for this message and the older ones.
 * - `lastShortId`: its model has got this message and the older ones without large tool results.
 * - `omission`: the ids of the messages without which its model has accepted the history.
 * - `restoredIds`: its trial was accepted, with these missing messages.
 * - `wasRefused`: the provider has refused it for good. `wasBlocked`: because of its content.
 * - `withheld`: what its failure keeps from later models: the `"question"`, `"files"` or nothing.
 * - `isUnchecked`: the app might still have refused the question, so later models get a note.
 */

import { isToolUIPart, type UIMessage } from "ai";
import { fitForModel } from "../answer/answer_message.ts";
import type { MissingTurn, Omission, Trial } from "../model/history_fit.ts";
import { LARGE_CHARACTERS } from "../model/prompt_edits.ts";
import { fileBytesOf, hasFiles, withoutFiles } from "./file_parts.ts";
import { countValues, sizeOf } from "./json.ts";
import { hasCalls, remainsOfTurn, shortened, withShortResults } from "./kept_messages.ts";
import { isAnswered, messagesOf, type PlacedTurn, type Turn, wasTooLong } from "./turn.ts";

/** The share of the history's characters that a shortened message may take, so its turn fits. */
const MESSAGE_SHARE = 0.4;
/** A message of up to this many characters is shortened only if its turn would not fit at all. */
const HUGE_CHARACTERS = 80_000;
/**
 * The most characters that a message counts for if its turn is left out whole, as after a refusal.
 * No model gets such a turn again, so its size must not push other turns out.
 */
const REFUSED_CHARACTERS = 200;
/**
 * A shortened turn takes little room in the history, but must still be read whole from storage for
 * each answer. Its `load` measures that cost, from 0 up to 1 at either of these sizes. A history is
 * also cut if the sum of its loads exceeds `MAX_LOAD`, as with five turns of 8 MB each.
 */
const FULL_LOAD = { characters: 8_000_000, values: 25_000 };
const MAX_LOAD = 4;

/**
 * Stands for a question whose answer has ended before the app had accepted it. Without a note, a
 * model would take the user's "Try again" for the turn before, and might repeat its tool calls.
 */
const UNCHECKED = "[A message that has not reached you. If you need it, ask the user to repeat it]";

const MEASURES = ["messages", "characters", "fileBytes", "load"] as const;

type Turns = AsyncIterable<PlacedTurn> | Iterable<PlacedTurn>;
type Size = Readonly<Record<typeof MEASURES[number], number>>;

/** The upper bounds of a history. The files of the new question count toward `fileBytes` too. */
export interface HistoryBounds extends Omit<Size, "load"> {
  /**
   * How many characters of the cut messages are returned for `summarize`, the app's function that
   * sums them up for later answers. With 0, none are.
   */
  readonly cutCharacters: number;
}

/** Makes a history a trial. */
export interface TrialScope {
  readonly isTrial?: true;
  /** Set if the trial does without the large turns that were too long. */
  readonly skipsTooLong?: true;
}

/** The history of one answer. As in a stored turn, each file has its URL's length as its URL. */
export interface History {
  /** The earlier messages, and then the question. */
  readonly messages: UIMessage[];
  /** What to leave out if a provider refuses these messages or the cut ones. */
  readonly omissions: Omission[];
  /** The turns whose guesses hold, the newest first. */
  readonly guesses: PlacedTurn[];
  /** The missing turns. A trial has them in its messages. */
  readonly missing: MissingTurn[];
  /**
   * Present if turns were cut. `lastId` is the id of the answer in the newest cut turn, and `start`
   * the position after that turn. `messages` are the newest cut messages, for the summary.
   */
  readonly cut?: {
    readonly lastId: string;
    readonly start: number;
    readonly messages: UIMessage[];
  };
}

/** A turn, and what the answers after it have found out about it. */
interface KeptTurn {
  readonly turn: PlacedTurn;
  readonly stored: UIMessage[];
  /** What a model gets of the stored messages. It is the same array if that is all. */
  readonly kept: UIMessage[];
  /** Whether the model of a later answer had no room for this turn. */
  readonly isTooOld: boolean;
  /** Whether it is left out already, whole or after a provider's refusal. */
  readonly isOmitted: boolean;
  /** Whether it belongs in {@link History.guesses}. */
  readonly hasGuessed: boolean;
  /** Its entry in {@link History.missing}, if it has one. */
  readonly missing: MissingTurn | undefined;
}

interface MeasuredTurn extends KeptTurn {
  /** The turn's messages in full, if they and all newer ones fit without being shortened. */
  readonly whole: UIMessage[] | undefined;
  /** The turn's messages, with the huge ones shortened. */
  readonly short: UIMessage[];
  /** The size of this turn and all newer ones, once they are shortened. */
  readonly total: Size;
}

/** How many omissions of suspects are tried. It has to leave room for the groups, at most 8. */
const MAX_OMISSIONS = 8;

/**
 * Returns the history for a question.
 *
 * @param earlier The turns since the last cut, the newest first. Only the needed ones are read.
 */
export async function historyOf(
  earlier: Turns,
  question: UIMessage,
  bounds: HistoryBounds & TrialScope,
): Promise<History> {
  const fileBytes = Math.max(0, bounds.fileBytes - fileBytesOf([question]));
  const room = { ...bounds, fileBytes, load: MAX_LOAD };
  // The reading may go past the bounds, to find the cut messages for the summary.
  const readable = { characters: room.characters + room.cutCharacters, load: 2 * MAX_LOAD };
  const turns: MeasuredTurn[] = [];
  for await (const turn of measured(withChanges(earlier, bounds), room.characters)) {
    turns.push(turn);
    if (room.cutCharacters === 0 && (turn.isTooOld || exceeds(turn.total, room))) break;
    if (turn.total.characters > readable.characters || turn.total.load > readable.load) break;
  }

  const tooOld = turns.findIndex(({ isTooOld }) => isTooOld);
  const fitting = tooOld < 0 ? turns : turns.slice(0, tooOld);
  const kept = fitting.slice(0, keptCount(fitting, room)).reverse();
  const [oldest] = kept;
  const form = oldest?.whole === undefined ? "short" : "whole";
  const messages = [...kept.flatMap((turn) => turn[form] ?? []), question];
  const omissions = omissionsOf(turns.filter((one) => !one.isOmitted).map(({ turn }) => turn));
  const guesses = turns.filter((one) => one.hasGuessed).map(({ turn }) => turn);
  const missing = kept.flatMap((one) => one.missing ?? []);
  const history = { messages, omissions, guesses, missing };
  const last = turns[kept.length]?.turn;
  if (last === undefined) return history;

  const end = (oldest?.total.characters ?? 0) + room.cutCharacters;
  const cut = turns.slice(kept.length).filter(({ total }) => total.characters <= end).reverse();
  const cutMessages = cut.flatMap(({ short }) => short).map(withoutFiles);
  const start = last.position + 1;
  return { ...history, cut: { lastId: last.answer.id, start, messages: cutMessages } };
}

function hasShortened({ lastCutId, lastShortId }: Turn): boolean {
  return (lastCutId ?? lastShortId) !== undefined;
}

/**
 * Describes what the history with the guesses lacks of the `whole` one; `undefined` if nothing.
 *
 * `cutCount` and `shortCount` count the oldest messages of `whole` that the guesses drop, and that
 * they strip of large results.
 *
 * @param whole The history for the same question, made with `isTrial`.
 * @param round Counts the trials. If only suspects are missing, the second request has one of
 * them, each in turn.
 */
export function trialOf(
  whole: History,
  { messages, guesses }: History,
  round: number,
): Trial | undefined {
  const indexOf = (id?: string) => whole.messages.findIndex((one) => one.id === id);
  const isMissing = ({ id }: UIMessage) => whole.missing.some(({ ids }) => ids.includes(id));
  // Where the history with the guesses begins in the whole one. The bounds can leave less of that
  // than the guesses have left.
  const first = indexOf(messages[0]?.id);
  if (first < 0) return undefined;
  const cutCount = whole.messages.slice(0, first).every(isMissing) ? 0 : first;
  const shortCount = Math.max(0, ...guesses.map(({ lastShortId }) => indexOf(lastShortId) + 1));
  if (cutCount + shortCount + whole.missing.length === 0) return undefined;
  const lacksMore = cutCount + shortCount > 0 || whole.missing.some(({ reason }) => !reason);
  const spared = lacksMore ? undefined : whole.missing[round % whole.missing.length];
  // If a turn that was too long fits by now, so do the shorter ones.
  const fitting = spared?.reason === "too-long" ? spared.characters : 0;
  const missing = whole.missing.map((one) => {
    const isSpared = one === spared || (one.reason === "too-long" && one.characters <= fitting);
    return isSpared ? { ...one, reason: undefined } : one;
  });
  return { cutCount, shortCount, missing };
}

/**
 * Returns how many of the newest turns stay. All do if no bound is exceeded. Otherwise those stay
 * that fit into half of each exceeded bound, and at least the newest if it fits at all.
 */
function keptCount(turns: readonly MeasuredTurn[], room: Size): number {
  const excess = turns.find(({ total }) => exceeds(total, room));
  if (excess === undefined) return turns.length;
  if (excess === turns[0]) return 0;
  const exceeded = MEASURES.filter((measure) => excess.total[measure] > room[measure]);
  const count = turns.findIndex(({ total }) => exceeded.some((one) => total[one] > room[one] / 2));
  return Math.max(1, count);
}

function exceeds(size: Size, room: Size): boolean {
  return MEASURES.some((measure) => size[measure] > room[measure]);
}

/** Yields the turns, the newest first, each with the running total of their sizes. */
async function* measured(
  turns: AsyncIterable<KeptTurn>,
  maxCharacters: number,
): AsyncGenerator<MeasuredTurn> {
  const share = MESSAGE_SHARE * maxCharacters;
  let total: Size = { messages: 0, characters: 0, fileBytes: 0, load: 0 };
  let wholeCharacters = 0;
  for await (const one of turns) {
    // A turn that is left out still counts as a shortened one, since the bounds also limit how much
    // is read for each answer.
    const isRefused = one.kept.length === 0;
    const whole = isRefused ? one.stored : one.kept;
    const characters = sizeOf(whole);
    const usual = characters > maxCharacters ? share : Math.max(share, HUGE_CHARACTERS);
    const longest = isRefused ? Math.min(usual, REFUSED_CHARACTERS) : usual;
    const short = characters > longest ? whole.map((one) => shortened(one, longest)) : whole;
    wholeCharacters += isRefused ? sizeOf(short) : characters;
    total = {
      messages: total.messages + short.length,
      characters: total.characters + (short === whole ? characters : sizeOf(short)),
      fileBytes: total.fileBytes + fileBytesOf(short),
      load: total.load + (short === one.stored ? 0 : loadOf(one.stored)),
    };
    const given = (messages: UIMessage[]) => isRefused ? [] : messages;
    const fits = wholeCharacters <= maxCharacters;
    yield { ...one, whole: fits ? given(whole) : undefined, short: given(short), total };
  }
}

function loadOf(messages: readonly UIMessage[]): number {
  const values = countValues(messages, FULL_LOAD.values);
  return Math.min(1, Math.max(sizeOf(messages) / FULL_LOAD.characters, values / FULL_LOAD.values));
}

/** Yields the turns, the newest first, with the changes that the answers after each have stored. */
async function* withChanges(
  turns: Turns,
  { isTrial, skipsTooLong }: TrialScope,
): AsyncGenerator<KeptTurn> {
  /** The later turns that have left out or restored others. */
  const later: PlacedTurn[] = [];
  const guesses: PlacedTurn[] = [];
  let isShort = false;
  for await (const { turn, messages: stored } of usable(turns)) {
    const isOwn = (id?: string) => id === turn.question.id || id === turn.answer.id;
    const isTooOld = !isTrial && guesses.some(({ lastCutId }) => isOwn(lastCutId));
    isShort ||= !isTrial && guesses.some(({ lastShortId }) => isOwn(lastShortId));
    const latest = later.find((one) => (one.restoredIds ?? one.omission?.ids)?.some(isOwn));
    const out = latest?.restoredIds ? undefined : missingOf(turn, stored, latest);
    const mayReturn = !turn.wasBlocked && !(skipsTooLong && out?.reason === "too-long");
    const missing = mayReturn ? out : undefined;
    const isOut = out ? !(isTrial && mayReturn) : turn.withheld === "question" && !wasTooLong(turn);
    // `withShortResults` returns the same array if no result is large.
    let kept = isShort ? withShortResults(stored) : stored;
    // Nothing remains, unless the answer has called tools. Then both messages stay under their ids,
    // cut down to those calls, so that the model does not repeat them.
    if (isOut) kept = remainsOfTurn(stored, out?.omission);
    const isOmitted = out?.omission !== undefined || kept.length === 0;
    // What a withheld turn has stored does not count. A passed trial refutes older guesses.
    const counts = turn.withheld !== "question";
    const hasGuessed = counts && hasShortened(turn) && !later.some((one) => one.restoredIds);
    yield { turn, stored, kept, isTooOld, isOmitted, hasGuessed, missing };
    if (hasGuessed) guesses.push(turn);
    if (counts && (turn.restoredIds ?? turn.omission)) later.push(turn);
  }
}

/** Describes a turn that the later turn `omitter` has left out, or that was too long. */
function missingOf(turn: Turn, stored: UIMessage[], omitter?: Turn): MissingTurn | undefined {
  if (omitter === undefined && !wasTooLong(turn)) return undefined;
  const ids = [turn.question.id, turn.answer.id];
  const characters = sizeOf(stored);
  const missing = { ids, characters, omission: omitter?.omission && { ...omitter.omission, ids } };
  if (wasTooLong(turn) && characters > LARGE_CHARACTERS) return { ...missing, reason: "too-long" };
  // If that answer has also shortened its history, the length may have been to blame.
  const isRefused = omitter && wasRefused(turn) && !hasShortened(omitter);
  return isRefused ? { ...missing, reason: "refused" } : missing;
}

/**
 * Yields the messages of each turn, without an unchecked question, and without the files that might
 * make every later answer fail.
 *
 * When an answer has failed permanently, the files of its turn are suspected. If that turn has no
 * files, the suspects are those of the turns just before it that no model has answered: turns that
 * were stopped, imported, or answered with a text of the app. For example, a user sends a broken
 * image and stops the answer, and the next question, "Why?", fails. Later histories then have a
 * note in place of the image.
 */
async function* usable(turns: Turns): AsyncGenerator<{ turn: PlacedTurn; messages: UIMessage[] }> {
  let isBlamed = false;
  for await (const turn of turns) {
    // `isAnswered` means that a model has written something, even if the answer has then failed.
    // A failure that release 0.4.0 has stored lacks `withheld`, and loses its files.
    if (isAnswered(turn)) isBlamed = false;
    else if (turn.withheld === "files" && !hasFiles(turn.question)) isBlamed = true;
    const hasFailed = turn.failure !== undefined && turn.withheld !== "nothing";
    const checked = turn.isUnchecked ? [noteOf(turn.question), turn.answer] : messagesOf(turn);
    const stored = hasFailed || isBlamed ? checked.map(withoutFiles) : checked;
    const fit = turn.isAppended ? stored.map(fitForModel) : stored;
    yield { turn, messages: fit.filter(({ parts }) => parts.length > 0) };
  }
}

function noteOf({ id, role }: UIMessage): UIMessage {
  return { id, role, parts: [{ type: "text", text: UNCHECKED }] };
}

/**
 * Returns what to leave out after a refusal, in the order to try. A content filter, for example,
 * refuses each request that still has the question which it has refused once. Suspects stay out
 * only if a request without them has worked. They are, the likeliest first:
 *
 * 1. The turns that were refused since the last answer that has succeeded, except those for which
 *    the app's key or an outage may be to blame, as with a 403.
 * 2. Those too.
 * 3. The recent turns that no model has read to their end, as after a stop or an outage.
 * 4. Those refused earlier. That answer may have been stopped before it could store what it had
 *    left out, or it may have used another model.
 *
 * A suspect may be harmless, since a usage limit in unknown words looks like a filter. So the
 * likeliest are first tried alone, the oldest first, since the later ones may have failed because
 * of it. Then come ever larger groups. A group with calls of tools is tried with their inputs, and
 * then without. The last omission has the other turns that no request has had in full: the last
 * answered one, and those appended since.
 *
 * It returns nothing unless an answer was refused, so a stop or an outage alone costs no turn.
 *
 * @param turns The newest first.
 */
function omissionsOf(turns: readonly Turn[]): Omission[] {
  const refused = turns.filter(wasRefused);
  if (refused.length === 0) return [];
  const last = turns.findIndex(hasSucceeded);
  const recent = (last < 0 ? turns : turns.slice(0, last + 1)).toReversed();
  const latest = recent.filter(wasRefused);
  const likeliest = latest.filter(({ withheld }) => withheld !== "nothing");
  const suspects = [...new Set([likeliest, latest, recent.filter(isUnread), refused].flat())];
  const groups = [likeliest, latest, refused, suspects]
    .filter(({ length }, index, all) => length > (all[index - 1]?.length ?? 0))
    .flatMap((group) => [
      ...group.length > 1 ? [omissionOf(group)] : [],
      ...group.some(({ answer }) => hasCalls(answer)) ? [omissionOf(group, "bare")] : [],
    ]);
  const singles = suspects.slice(0, MAX_OMISSIONS - groups.length).map((one) => omissionOf([one]));
  return [...singles, ...groups, omissionOf(recent.filter((one) => !suspects.includes(one)))];
}

function omissionOf(turns: readonly Turn[], calls?: "bare"): Omission {
  const ids = turns.flatMap(({ question, answer }) => [question.id, answer.id]);
  return { ids, keepsInputs: calls !== "bare" };
}

/** Releases before 0.7.0 have only stored whether a retry of the answer would fail too. */
function wasRefused(turn: Turn): boolean {
  return turn.wasRefused ?? (turn.failure !== undefined && turn.withheld !== "nothing");
}

function hasSucceeded(turn: Turn): boolean {
  return turn.failure === undefined && !turn.wasRefused && isAnswered(turn);
}

function isUnread(turn: Turn): boolean {
  return !turn.isAppended &&
    (!hasSucceeded(turn) || turn.answer.parts.slice(-1).some(isToolUIPart));
}
