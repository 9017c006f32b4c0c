/**
 * A turn is a user's question together with its answer. It is the unit in which a chat stores,
 * removes and cuts its messages. The types here are a stored format.
 */

import type { UIMessage } from "ai";
import { isObject } from "../../base/options.ts";
import type { HistoryChanges } from "../model/history_fit.ts";

/**
 * A message of a turn. The URLs of its files are stored apart. In place of its URL, each file has
 * the length of that URL, or `""` if release 0.4.0 has stored it.
 */
export interface StoredMessage extends UIMessage {
  /**
   * Marks an empty filler for a message that was removed or never existed. With fillers, each turn
   * has two messages, and each position has a turn.
   */
  readonly isAbsent?: true;
}

/** Releases before 0.8.0 have stored only this `failure` for a turn that was too long. */
const OLD_TOO_LONG =
  "Cannot answer the message: it is too long for the model, or the results of its tools are";

/** How an answer has failed. */
export interface Failure extends Pick<Origin, "wasRefused"> {
  /** The text that the user may see. */
  readonly failure: string;
  /**
   * What is left out of the history of later answers: the question, the turn's files, or nothing.
   * This keeps whatever has caused the failure from failing those answers too. A question stays if
   * its answer has called tools. A failure that 0.4.0 has stored lacks this field, and its files
   * are left out.
   */
  readonly withheld: "question" | "files" | "nothing";
  /** Whether a withheld question was too long for a model, and not refused by the app. */
  readonly isTooLong?: boolean;
}

/** Who has written an answer, and from which history. */
export interface Origin extends HistoryChanges {
  /**
   * Whether the app's code wrote the text, and not a model. Such an answer does not prove that a
   * model can read the files of its question. So those files are still suspected if a later answer
   * fails.
   */
  readonly isFromApp?: boolean;
  /**
   * Whether a provider has refused a request for good, so that the answer has failed, the app has
   * written it instead, or a filter has ended it. Releases before 0.7.0 have not stored it.
   */
  readonly wasRefused?: boolean | undefined;
  /**
   * Whether the provider has named the content as its reason. Once such a turn is left out, no
   * trial puts it back. Releases before 0.8.0 have not stored it.
   */
  readonly wasBlocked?: boolean | undefined;
  /**
   * Set while the app may yet refuse the question, so no later answer gets it. Each question begins
   * with it, and only a save after the app has asked the answer's model or returned a text clears
   * it. Releases before 0.8.0 have not stored it.
   */
  readonly isUnchecked?: true;
}

/** A question and its answer, which is empty until it is saved. */
export interface Turn extends Partial<Failure>, Origin {
  readonly question: StoredMessage;
  readonly answer: StoredMessage;
  /**
   * Whether the app has added the messages with `append`, so that no workflow run has answered the
   * question.
   */
  readonly isAppended?: true;
  /**
   * The metadata that the app has added with `update`. It is merged in again when the answer is
   * saved, and when a client posts its own copy of the question for a regeneration.
   */
  readonly addedMetadata?: { readonly question?: object; readonly answer?: object };
}

/** A turn with its position in the chat, from 0. */
export interface PlacedTurn extends Turn {
  readonly position: number;
}

/** Returns the messages of a turn, without fillers. */
export function messagesOf({ question, answer }: Turn): UIMessage[] {
  return [question, answer].filter(({ isAbsent }) => !isAbsent);
}

/** Whether a model has written something in a turn, and so has accepted its history. */
export function isAnswered({ isAppended, isFromApp, answer }: Turn): boolean {
  return !isAppended && !isFromApp && answer.parts.length > 0;
}

/** Whether a turn is withheld only since a model has found it too long, which may have passed. */
export function wasTooLong({ withheld, isTooLong, failure }: Turn): boolean {
  return withheld === "question" && (isTooLong ?? failure === OLD_TOO_LONG);
}

/** Merges fields into the metadata of a message. Metadata that is no object is replaced. */
export function withMetadata(message: UIMessage, fields: object | undefined): UIMessage {
  if (fields === undefined) return message;
  const { metadata } = message;
  const earlier = isObject(metadata) && !Array.isArray(metadata) ? metadata : {};
  return { ...message, metadata: { ...earlier, ...fields } };
}

/** Converts a count into a key of a stored map, so that higher counts sort first. */
export function newestFirst(count: number): string {
  return `${Number.MAX_SAFE_INTEGER - count}`;
}

/** Undoes {@link newestFirst}. */
export function countOf(key: string): number {
  return Number.MAX_SAFE_INTEGER - Number(key);
}
