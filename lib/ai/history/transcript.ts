/**
 * The stored messages of one chat, in the fields of its entity. They are kept as turns, and a read
 * loads only the turns that it needs.
 *
 * Each position below `turnCount` has a turn with two messages, and `positions` has the id of each.
 * A turn that is removed from the middle is _emptied_: it keeps its position, with two filler
 * messages (`isAbsent`). A method that changes anything runs inside one call of the entity, whose
 * changes are stored together. Its caller has checked that a new message's id is not in use.
 */

import type { UIMessage } from "ai";
import type { StoredMap } from "../../services/entity/stored_collections.ts";
import { type Edits, withEdit } from "./edits.ts";
import { hasFiles, urlsOf, withUrlLengths, withUrls } from "./file_parts.ts";
import { countValues, sizeOf } from "./json.ts";
import { withoutModelOutputs } from "./model_outputs.ts";
import {
  countOf,
  type Failure,
  messagesOf,
  newestFirst,
  type Origin,
  type PlacedTurn,
  type StoredMessage,
  type Turn,
  withMetadata,
} from "./turn.ts";

/** A page of messages ends with the turn that reaches one of these sizes. */
const PAGE = { turns: 50, characters: 8_000_000, values: 100_000 };

/** The fields of the entity that has a transcript. */
export interface TranscriptFields {
  readonly state: { turnCount: number; edits?: Edits };
  /**
   * The turns by their positions, the newest first. It is a map because an edit removes the newest
   * turns, which a stored list cannot do.
   */
  readonly turns: StoredMap<Turn>;
  /** The position of the turn of each message, by the message's id. */
  readonly positions: StoredMap<number>;
  /**
   * The URLs of each message's files, by its id. They are kept apart, since most reads skip them.
   */
  readonly files: StoredMap<string[]>;
}

/** The messages of the turns from a position on, up to some later turn. */
export interface Page {
  readonly messages: UIMessage[];
  readonly start: number;
}

/** Where new ids and the wall time come from. */
interface Sources {
  newId(): string;
  now(): number;
}

/** Reads and changes the messages in the fields of an entity. */
export class Transcript {
  readonly #fields: TranscriptFields;
  readonly #sources: Sources;

  constructor(fields: TranscriptFields, sources: Sources) {
    this.#fields = fields;
    this.#sources = sources;
  }

  /** Finds the turn of a question or of an answer. */
  async find(messageId: string): Promise<PlacedTurn | undefined> {
    const position = await this.#fields.positions.get(messageId);
    const turn = position === undefined ? undefined : await this.at(position);
    // A read-only call of the entity runs beside other calls, so an edit may have replaced the turn
    // between these two reads.
    return turn?.question.id === messageId || turn?.answer.id === messageId ? turn : undefined;
  }

  /** Returns the turn at a position, also an emptied one. */
  async at(position: number): Promise<PlacedTurn | undefined> {
    const turn = await this.#fields.turns.get(newestFirst(position));
    return turn && { ...turn, position };
  }

  /** Yields the turns from `end - 1` down to `start`, except emptied ones. It reads on demand. */
  async *between(start: number, end: number): AsyncGenerator<PlacedTurn> {
    for (let next = end; next > start; next -= PAGE.turns) {
      // Keys sort from the highest position down, and `after` is exclusive.
      const range = { after: newestFirst(next), limit: Math.min(PAGE.turns, next - start) };
      for await (const [key, turn] of this.#fields.turns.entries(range)) {
        const position = countOf(key);
        // The limit reaches too far if an edit has removed the newest turns meanwhile.
        if (position < next - range.limit) break;
        if (messagesOf(turn).length > 0) yield { ...turn, position };
      }
    }
  }

  /** Returns the turn count after a removal from `position` on. Empty turns at the end go too. */
  async endBefore(position: number): Promise<number> {
    for await (const turn of this.between(0, position)) return turn.position + 1;
    return 0;
  }

  /** Returns the id of the last message before a turn. */
  async lastIdBefore(position: number): Promise<string | undefined> {
    for (let next = position - 1; next >= 0; next--) {
      const turn = await this.at(next);
      const last = turn && messagesOf(turn).at(-1);
      if (last !== undefined) return last.id;
    }
    return undefined;
  }

  /** Whether the last message of each turn from a position on has one of these ids. */
  async endsAllIn(position: number, ids: ReadonlySet<string>): Promise<boolean> {
    for await (const turn of this.between(position, this.#fields.state.turnCount)) {
      if (!ids.has(messagesOf(turn).at(-1)?.id ?? "")) return false;
    }
    return true;
  }

  /**
   * Returns a page of the newest messages, or of those before a message. An unknown id gives none.
   *
   * @param start The position of the oldest turn that is wanted.
   */
  async page(before: string | undefined, start = 0): Promise<Page> {
    let end = this.#fields.state.turnCount;
    if (before !== undefined) {
      const turn = await this.find(before);
      if (turn === undefined) return { messages: [], start };
      end = turn.answer.id === before ? turn.position + 1 : turn.position;
    }
    const page: UIMessage[] = [];
    const room = { ...PAGE };
    for await (const turn of this.between(start, end)) {
      const stored = messagesOf(turn).filter(({ id }) => id !== before);
      const messages = await Promise.all(stored.map((message) => this.withFiles(message)));
      page.unshift(...messages.map(withoutModelOutputs));
      room.turns--;
      room.characters -= sizeOf(messages);
      room.values -= countValues(messages);
      if (Object.values(room).some((left) => left <= 0)) {
        return { messages: page, start: turn.position };
      }
    }
    return { messages: page, start };
  }

  /** Gives the files of a stored message their URLs back. */
  async withFiles(message: UIMessage): Promise<UIMessage> {
    if (!hasFiles(message)) return message;
    return withUrls(message, await this.#fields.files.get(message.id) ?? []);
  }

  /**
   * Adds a question. Its answer is stored at once, empty, so that the order of messages is fixed.
   *
   * @param added The metadata that the app has added to an earlier version of the question.
   */
  ask(message: UIMessage, answerId: string, added: object | undefined): void {
    const position = this.#fields.state.turnCount++;
    const answer = this.#register({ id: answerId, role: "assistant", parts: [] }, position);
    const question = this.#register(withMetadata(message, added), position);
    const turn: PlacedTurn = { position, question, answer, isUnchecked: true };
    this.#store({ ...turn, ...added && { addedMetadata: { question: added } } });
  }

  /**
   * Adds a message that the app appends. An assistant's message completes the last turn if that has
   * no answer. Any other message begins a new turn.
   */
  async append(message: UIMessage): Promise<void> {
    const { state, positions } = this.#fields;
    const side = message.role === "user" ? "question" : "answer";
    // In an empty chat this reads position -1, which is a valid key and has no turn.
    const last = side === "answer" ? await this.at(state.turnCount - 1) : undefined;
    const turn = last?.answer.isAbsent ? last : this.#emptyTurn(state.turnCount++);
    // The message replaces a filler.
    positions.delete(turn[side].id);
    this.#store({ ...turn, [side]: this.#register(message, turn.position) });
  }

  /** Stores an answer, unless its turn was removed meanwhile. `origin` replaces `isUnchecked`. */
  async save(answer: UIMessage, origin: Origin): Promise<void> {
    const found = await this.find(answer.id);
    if (found === undefined) return;
    const { isUnchecked: _unchecked, ...turn } = found;
    const saved = this.#storeFiles(withMetadata(answer, turn.addedMetadata?.answer));
    // An empty answer, from a retry that has produced nothing, keeps the turn's earlier failure.
    const { failure: _failure, withheld: _withheld, isFromApp: _origin, ...mended } = turn;
    this.#store({ ...answer.parts.length > 0 ? mended : turn, ...origin, answer: saved });
  }

  /** Records that the answer of a turn has failed. */
  markFailed(turn: PlacedTurn, failure: Failure): void {
    this.#store({ ...turn, ...failure });
  }

  /** Merges fields into the metadata of a message. Returns whether the message exists. */
  async mergeMetadata(messageId: string, fields: object): Promise<boolean> {
    const turn = await this.find(messageId);
    if (turn === undefined) return false;
    const side = turn.question.id === messageId ? "question" : "answer";
    const added = { ...turn.addedMetadata?.[side], ...fields };
    const addedMetadata = { ...turn.addedMetadata, [side]: added };
    this.#store({ ...turn, [side]: withMetadata(turn[side], fields), addedMetadata });
    return true;
  }

  /** Replaces a turn that is not the last by an empty one, and returns that empty turn. */
  empty(turn: PlacedTurn): PlacedTurn {
    const empty = this.#emptyTurn(turn.position);
    this.#unregister(turn);
    this.#store(empty);
    return empty;
  }

  /**
   * Removes the turns from a position on. Returns the ids of the answers that may have workflow
   * runs, which the caller has to delete. An appended turn has no run.
   */
  async removeFrom(position: number): Promise<string[]> {
    const { state, turns } = this.#fields;
    const answerIds: string[] = [];
    // The newest turns come first. The loop deletes only keys that it has passed.
    for await (const [key, turn] of turns.entries({ limit: state.turnCount - position })) {
      turns.delete(key);
      this.#unregister(turn);
      if (!turn.isAppended) answerIds.push(turn.answer.id);
    }
    state.turnCount = position;
    this.#onEdit(position);
    return answerIds;
  }

  #emptyTurn(position: number): PlacedTurn {
    const filler = (role: UIMessage["role"]) =>
      this.#register({ id: this.#sources.newId(), role, parts: [], isAbsent: true }, position);
    return { position, question: filler("user"), answer: filler("assistant"), isAppended: true };
  }

  #store({ position, ...turn }: PlacedTurn): void {
    this.#fields.turns.set(newestFirst(position), turn);
    this.#onEdit(position);
  }

  /** Notes a change in the log from which browser pages learn what to reload; see `edits.ts`. */
  #onEdit(position: number): void {
    const { state } = this.#fields;
    state.edits = withEdit(state.edits ?? [], position, this.#sources.now());
  }

  /** Stores a new message's position and files, and returns the form that its turn stores. */
  #register(message: StoredMessage, position: number): StoredMessage {
    this.#fields.positions.set(message.id, position);
    return this.#storeFiles(message);
  }

  #unregister({ question, answer }: Turn): void {
    for (const message of [question, answer]) {
      this.#fields.positions.delete(message.id);
      if (hasFiles(message)) this.#fields.files.delete(message.id);
    }
  }

  #storeFiles(message: UIMessage): StoredMessage {
    if (hasFiles(message)) this.#fields.files.set(message.id, urlsOf(message));
    return withUrlLengths(message);
  }
}
