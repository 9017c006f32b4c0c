/** A turn: the unit in which a chat stores its messages. Its fields are a stored format. */

import type { UIMessage } from "ai";
import { isObject } from "../../base/options.ts";

/** A message of a turn. In place of its URL, each file has the length of that URL, or `""`. */
export interface StoredMessage extends UIMessage {
  /**
   * Marks an empty filler for a message that was removed or never existed. Version 0.4.0 needs two
   * messages in each turn, and a turn at each position: with a gap, its edits would remove too
   * much.
   */
  readonly isAbsent?: true;
}

/** How an answer has failed. */
export interface Failure {
  /** The text that the user may see. */
  readonly failure: string;
  /** What later answers do not get. Version 0.4.0 lacks this field, and has withheld the files. */
  readonly withheld: "question" | "files" | "nothing";
}

/** Who has written an answer. */
export interface Origin {
  /** Whether it is a text of the app, which does not show that a model can read the files. */
  readonly isFromApp?: boolean;
}

/** A question and its answer, which is empty until it is saved. */
export interface Turn extends Partial<Failure>, Origin {
  readonly question: StoredMessage;
  readonly answer: StoredMessage;
  /** Whether the app has added the messages, so that they have no run. */
  readonly isAppended?: true;
  /** The metadata from `update`. It outlasts a save, and a client's copy of the question. */
  readonly addedMetadata?: { readonly question?: object; readonly answer?: object };
}

/** A turn with its position in the chat, from 0. */
export interface PlacedTurn extends Turn {
  readonly position: number;
}

/** Returns the messages that a turn really has. */
export function messagesOf({ question, answer }: Turn): UIMessage[] {
  return [question, answer].filter(({ isAbsent }) => !isAbsent);
}

/** Merges fields into the metadata of a message. Metadata that is no object is replaced. */
export function withMetadata(message: UIMessage, fields: object | undefined): UIMessage {
  if (fields === undefined) return message;
  const { metadata } = message;
  const earlier = isObject(metadata) && !Array.isArray(metadata) ? metadata : {};
  return { ...message, metadata: { ...earlier, ...fields } };
}

/** Turns a count into a key of a stored map, so that higher counts sort first. */
export function newestFirst(count: number): string {
  return `${Number.MAX_SAFE_INTEGER - count}`;
}

/** Undoes {@link newestFirst}. */
export function countOf(key: string): number {
  return Number.MAX_SAFE_INTEGER - Number(key);
}
