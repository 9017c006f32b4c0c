/**
 * Remembers where the history of a chat starts: the oldest turn that the model still gets. When the
 * history grows too long, a cut moves that start forward, and a summary can replace the turns
 * before it. This state is part of the chat's entity, and changes only inside its calls, one at a
 * time.
 *
 * The workflow run of the next answer writes the summary, and the cut stays pending until that run
 * has saved it. If the user stops the answer first, the following one cuts and summarizes the same
 * messages.
 *
 * What a model's refusal has taken out of the history is only a guess (`history.ts`). So the next
 * answer is a _trial_, which gets the history without the guesses. If that is refused too, the next
 * trials come after 2 and 4 answers, and then after every 8. A trial that passes undoes the guesses
 * and their cuts.
 *
 * In a history that was read, `guesses` are the turns whose answers have made guesses that still
 * apply, and `missing` the single turns that it lacks. Either calls for trials.
 */

import type { UIMessage } from "ai";
import type { Trial } from "../model/history_fit.ts";
import { urlsOf, withUrlLengths } from "./file_parts.ts";
import {
  type History,
  type HistoryBounds,
  historyOf,
  trialOf,
  type TrialScope,
} from "./history.ts";
import { hasCalls } from "./kept_messages.ts";
import type { Transcript, TranscriptFields } from "./transcript.ts";
import { type PlacedTurn, type Turn, wasTooLong } from "./turn.ts";

/** The most answers from one trial to the next. */
const MAX_GAP = 8;

/** A cut of the history. Its fields are stored. */
export interface Cut {
  /**
   * The id of the answer in the last turn that is cut. An edit of a question removes its turn and
   * all later ones. So the cut is valid only while the chat still has this id.
   */
  readonly lastId: string;
  /** The position of the first kept turn, so the history can be read while `lastId` is checked. */
  readonly start: number;
  /** The id and the position of the answer for which the cut was made. */
  readonly answerId: string;
  readonly position: number;
  readonly summary: string | undefined;
  /**
   * Set if guesses have led to this cut: the cut that was in force before them, or `null` for none.
   */
  readonly beforeGuesses?: Cut | null | undefined;
  /** Release 0.5.0 has stored this when it removed a summarized turn. Such a cut is invalid. */
  readonly hasLostSummary?: true;
}

/** The part of a conversation's state that is about cuts. */
export interface CutState {
  /** The cut that is in force. Without one, the history begins with the chat's first turn. */
  cut?: Cut | undefined;
  /** A newer cut, whose summary the run of an answer has yet to save. */
  pendingCut?: Cut | undefined;
  /** The last trial, and how many answers later the next is due. It is absent without guesses. */
  trial?:
    | { readonly answerId: string; readonly position: number; readonly gap: number }
    | undefined;
}

/** The history for the question at a position. */
export interface ReadHistory extends History {
  readonly position: number;
  /** Whether the stored cut is invalid, since a turn before it was edited or removed. */
  readonly isCutVoid: boolean;
  /** Present if the `messages` are those of a trial. */
  readonly trial?: Trial | undefined;
}

/** The messages and the summary with which the run of an answer is started. */
export interface PlannedHistory {
  /** The history and the question, as they are stored. */
  readonly messages: UIMessage[];
  readonly summary: string | undefined;
  /** The messages that the run has to summarize first. */
  readonly cutMessages: UIMessage[];
}

/** `positions` has the turn's position for the id of each message that the chat still has. */
type Fields = Pick<TranscriptFields, "positions"> & { readonly state: CutState };

/** Reads a chat's history from its latest cut on, and stores new cuts. */
export class HistoryStart {
  readonly #fields: Fields;
  readonly #transcript: Transcript;

  constructor(fields: Fields, transcript: Transcript) {
    this.#fields = fields;
    this.#transcript = transcript;
  }

  /** Reads the history for a question that is yet to be stored at a position. It stores nothing. */
  read(position: number, question: UIMessage, bounds: HistoryBounds): Promise<ReadHistory> {
    return this.#read(position, withUrlLengths(question), bounds);
  }

  /** Like {@link read}, for a stored question. */
  async readFor({ position, question }: PlacedTurn, bounds: HistoryBounds): Promise<ReadHistory> {
    return await this.#read(position, await this.#measured(question), bounds);
  }

  /** Makes an answer's input from a history that was just read, and records its cut, if any. */
  plan(answerId: string, history: ReadHistory): PlannedHistory {
    const { messages, cut, position, guesses, missing, isCutVoid } = history;
    const { state } = this.#fields;
    if (isCutVoid) state.cut = undefined;
    const beforeGuesses = guesses.length > 0 ? cutBefore(guesses, state.cut) : undefined;
    // The cut in force may itself come from guesses, so a trial that passes has to undo it too.
    if (state.cut && beforeGuesses === null) state.cut = { ...state.cut, beforeGuesses };
    if (guesses.length + missing.length === 0) state.trial = undefined;
    else if (this.#isTrialDue(position)) {
      state.trial = { answerId, position, gap: gapAfter(state.trial, position) };
    }
    const { summary } = state.cut ?? {};
    // `cut` is the new cut, if the history was too long, and `state.cut` the one in force.
    const cutMessages = cut?.messages ?? [];
    state.pendingCut = cut &&
      { lastId: cut.lastId, start: cut.start, answerId, position, summary, beforeGuesses };
    // With nothing to summarize, the cut is final at once.
    if (cutMessages.length === 0) this.confirm(answerId, summary);
    return { messages, summary, cutMessages };
  }

  /** Makes an answer's pending cut final. It does nothing if a removal has dropped that cut. */
  confirm(answerId: string, summary: string | undefined): void {
    const { state } = this.#fields;
    if (state.pendingCut?.answerId !== answerId) return;
    state.cut = { ...state.pendingCut, summary };
    this.dropPending();
  }

  /** Undoes the cuts that guesses have led to, since the model has accepted an answer's trial. */
  onTrialPassed(answerId: string): void {
    if (this.#fields.state.trial?.answerId === answerId) this.#undoGuessedCuts();
  }

  dropPending(): void {
    this.#fields.state.pendingCut = undefined;
  }

  /**
   * Handles the removal of a turn that is not the last, and whose position the empty placeholder
   * turn `empty` has taken. If the summary covers the turn, it undoes the cut, so that the next
   * answer cuts and summarizes anew.
   */
  async onEmptied(removed: Turn, empty: PlacedTurn): Promise<void> {
    const { state } = this.#fields;
    this.dropPending();
    // Without its guess, no trial would undo the cut.
    if (removed.lastCutId !== undefined) this.#undoGuessedCuts();
    if (state.cut?.lastId === removed.answer.id) {
      state.cut = { ...state.cut, lastId: empty.answer.id };
    }
    // A question that was withheld from the model is in no summary, unless it has called tools.
    const wasSent = removed.withheld !== "question" || hasCalls(removed.answer) ||
      wasTooLong(removed);
    if (wasSent) await this.dropSummaryOf(empty);
  }

  /** Drops a summary that covers a turn or may be about to, so the next answer makes it anew. */
  async dropSummaryOf({ position }: PlacedTurn): Promise<void> {
    const { state } = this.#fields;
    this.dropPending();
    const isCovered = position < await this.#position();
    if (isCovered && state.cut?.summary !== undefined) state.cut = undefined;
  }

  /**
   * Handles the removal of all turns from a position on. It undoes the cut if its last turn is
   * gone, or if it has no summary and the chat is now shorter than when the cut was made.
   */
  async onRemovedFrom(position: number): Promise<void> {
    const { state } = this.#fields;
    this.dropPending();
    if (state.cut === undefined) return;
    const isNeedless = state.cut.summary === undefined && position < state.cut.position;
    if (isNeedless || !await this.#fields.positions.has(state.cut.lastId)) state.cut = undefined;
  }

  async #read(position: number, question: UIMessage, bounds: HistoryBounds): Promise<ReadHistory> {
    const { state: { cut }, positions } = this.#fields;
    const from = (start: number, scope: HistoryBounds & TrialScope = bounds) =>
      historyOf(this.#measuredTurns(start, position), question, scope);
    const [recent, isCutValid] = await Promise.all([
      from(cut?.start ?? 0),
      cut === undefined || (!cut.hasLostSummary && positions.has(cut.lastId)),
    ]);
    const history = { ...isCutValid ? recent : await from(0), position, isCutVoid: !isCutValid };
    const { guesses, missing } = history;
    if (guesses.length + missing.length === 0 || !this.#isTrialDue(position)) return history;
    const start = cutBefore(guesses, isCutValid ? cut : undefined)?.start ?? 0;
    const scope = { ...bounds, cutCharacters: 0, isTrial: true } as const;
    let whole = await from(start, scope);
    if (whole.cut !== undefined) {
      // Long questions must not come back at the cost of other turns.
      const without = await from(start, { ...scope, skipsTooLong: true });
      if (without.cut?.start !== whole.cut.start) whole = without;
    }
    // What the bounds would cut anyway stays in the summary, which might not be rebuilt in full.
    if (whole.cut !== undefined && cut?.summary !== undefined) return history;
    // The last argument rises from one regular trial to the next, so suspects are tried in turn.
    const trial = trialOf(whole, history, Math.floor(position / MAX_GAP));
    return trial === undefined ? history : { ...history, messages: whole.messages, trial };
  }

  #undoGuessedCuts(): void {
    const { state } = this.#fields;
    if (state.cut?.beforeGuesses !== undefined) state.cut = state.cut.beforeGuesses ?? undefined;
  }

  /** An answer that replaces the last trial, as after an edit, is a trial again. */
  #isTrialDue(position: number): boolean {
    const { trial } = this.#fields.state;
    return trial === undefined || position <= trial.position ||
      position >= trial.position + trial.gap;
  }

  /** Returns the position of the history's first turn, and forgets a cut that is invalid. */
  async #position(): Promise<number> {
    const { state, positions } = this.#fields;
    if (state.cut && await positions.has(state.cut.lastId)) return state.cut.start;
    state.cut = undefined;
    return 0;
  }

  /** Yields the turns from `end - 1` down to `start`, except emptied ones. It reads on demand. */
  async *#measuredTurns(start: number, end: number): AsyncGenerator<PlacedTurn> {
    for await (const turn of this.#transcript.between(start, end)) {
      const question = await this.#measured(turn.question);
      yield { ...turn, question, answer: await this.#measured(turn.answer) };
    }
  }

  /**
   * A stored message has the length of each file's URL in place of that URL, so that its size is
   * known without reading the file. Release 0.4.0 has stored `""` instead. This fills in those
   * lengths.
   */
  async #measured(message: UIMessage): Promise<UIMessage> {
    if (!urlsOf(message).includes("")) return message;
    return withUrlLengths(await this.#transcript.withFiles(message));
  }
}

/**
 * Returns the cut that was in force before some guesses, or `null` for none. Releases up to 0.7.0
 * have not stored it, so a cut that is newer than a guess is then made anew.
 */
function cutBefore(guesses: readonly PlacedTurn[], cut: Cut | undefined): Cut | null {
  if (cut?.beforeGuesses !== undefined) return cut.beforeGuesses;
  return cut && guesses.every(({ position }) => position >= cut.position) ? cut : null;
}

/**
 * The gap doubles with each trial, and is 2 again if a trial replaces the last, as after an edit.
 */
function gapAfter(last: CutState["trial"], position: number): number {
  return last && position > last.position ? Math.min(2 * last.gap, MAX_GAP) : 2;
}
