/**
 * Keeps where the history of a chat starts, with the summary of what came before.
 *
 * A cut that needs a summary is only pending until its run reports. If the user stops that answer
 * first, the next one cuts and summarizes the same messages.
 *
 * @module
 */

import type { UIMessage } from "ai";
import { urlsOf, withUrlLengths } from "./file_parts.ts";
import { type History, type HistoryBounds, historyOf } from "./history.ts";
import type { Transcript, TranscriptFields } from "./transcript.ts";
import type { PlacedTurn, Turn } from "./turn.ts";

/** A cut of the history. Its fields are stored. */
export interface Cut {
  /**
   * The answer's id of the last turn that is cut. Unlike a position, it is void after an edit of
   * that turn or an earlier one, also if version 0.4.0 makes the edit.
   */
  readonly lastId: string;
  /** The position after that turn. With it, the history can be read while the id is checked. */
  readonly start: number;
  /** The id and the position of the answer for which the cut was made. */
  readonly answerId: string;
  readonly position: number;
  readonly summary: string | undefined;
  /** Whether a removal has dropped the summary. The next one then covers these turns again. */
  readonly hasLostSummary?: true;
}

/** The part of a conversation's state that is about cuts. */
export interface CutState {
  cut?: Cut | undefined;
  pendingCut?: Cut | undefined;
}

/** The history for the question at a position. */
export interface ReadHistory extends History {
  readonly position: number;
  /** Whether the stored cut was found to be void. */
  readonly isCutVoid: boolean;
}

/** What an answer gets of its chat. */
export interface PlannedHistory {
  /** The history and the question, as they are stored. */
  readonly messages: UIMessage[];
  readonly summary: string | undefined;
  /** The messages that the run has to summarize first. */
  readonly cutMessages: UIMessage[];
}

type Fields = Pick<TranscriptFields, "positions"> & { readonly state: CutState };

/** Reads the history from its start, and moves that start. */
export class HistoryStart {
  readonly #fields: Fields;
  readonly #transcript: Transcript;

  constructor(fields: Fields, transcript: Transcript) {
    this.#fields = fields;
    this.#transcript = transcript;
  }

  /** Reads the history for a question that is yet to be stored at a position. It changes nothing. */
  read(position: number, question: UIMessage, bounds: HistoryBounds): Promise<ReadHistory> {
    return this.#read(position, withUrlLengths(question), bounds);
  }

  /** Like {@link read}, for a stored question. */
  async readFor({ position, question }: PlacedTurn, bounds: HistoryBounds): Promise<ReadHistory> {
    return await this.#read(position, await this.#measured(question), bounds);
  }

  /** Returns what an answer gets of a history that was just read, and makes a cut if one is due. */
  plan(answerId: string, { messages, cut, position, isCutVoid }: ReadHistory): PlannedHistory {
    const { state } = this.#fields;
    if (isCutVoid) state.cut = undefined;
    const { summary } = state.cut ?? {};
    const cutMessages = cut?.messages ?? [];
    state.pendingCut = cut && { lastId: cut.lastId, start: cut.start, answerId, position, summary };
    if (cutMessages.length === 0) this.confirm(answerId, summary);
    return { messages, summary, cutMessages };
  }

  /** Completes the pending cut of an answer. After a removal there is none. */
  confirm(answerId: string, summary: string | undefined): void {
    const { state } = this.#fields;
    if (state.pendingCut?.answerId !== answerId) return;
    state.cut = { ...state.pendingCut, summary };
    this.dropPending();
  }

  dropPending(): void {
    this.#fields.state.pendingCut = undefined;
  }

  /** Drops the summary if it covers a turn that was emptied. The history starts where it did. */
  async onEmptied(removed: Turn, empty: PlacedTurn): Promise<void> {
    const { state } = this.#fields;
    this.dropPending();
    if (state.cut?.lastId === removed.answer.id) {
      state.cut = { ...state.cut, lastId: empty.answer.id };
    }
    const isCovered = removed.withheld !== "question" && empty.position < await this.#position();
    if (!isCovered || state.cut?.summary === undefined) return;
    state.cut = { ...state.cut, summary: undefined, hasLostSummary: true };
  }

  /** Undoes a cut that is void, or that has no summary and is no longer needed. */
  async onRemovedFrom(position: number): Promise<void> {
    const { state } = this.#fields;
    this.dropPending();
    if (state.cut === undefined) return;
    const isNeedless = state.cut.summary === undefined && position < state.cut.position;
    if (isNeedless || !await this.#fields.positions.has(state.cut.lastId)) state.cut = undefined;
  }

  async #read(position: number, question: UIMessage, bounds: HistoryBounds): Promise<ReadHistory> {
    const { state: { cut }, positions } = this.#fields;
    const from = (start: number) =>
      historyOf(this.#measuredTurns(start, position), question, bounds);
    const [recent, isCutValid] = await Promise.all([
      from(cut?.start ?? 0),
      cut === undefined || positions.has(cut.lastId),
    ]);
    const needsAll = !isCutValid || (recent.cut !== undefined && cut?.hasLostSummary);
    return { ...needsAll ? await from(0) : recent, position, isCutVoid: !isCutValid };
  }

  /** Returns the position of the history's first turn, and forgets a cut that is void. */
  async #position(): Promise<number> {
    const { state, positions } = this.#fields;
    if (state.cut && await positions.has(state.cut.lastId)) return state.cut.start;
    state.cut = undefined;
    return 0;
  }

  async *#measuredTurns(start: number, end: number): AsyncGenerator<PlacedTurn> {
    for await (const turn of this.#transcript.between(start, end)) {
      const question = await this.#measured(turn.question);
      yield { ...turn, question, answer: await this.#measured(turn.answer) };
    }
  }

  /** Adds the lengths of a message's URLs, which version 0.4.0 has not stored. */
  async #measured(message: UIMessage): Promise<UIMessage> {
    if (!urlsOf(message).includes("")) return message;
    return withUrlLengths(await this.#transcript.withFiles(message));
  }
}
