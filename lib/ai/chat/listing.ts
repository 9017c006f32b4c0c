/** Keeps a chat's row in its user's list up to date: its time and its title. */

import type { UIMessage } from "ai";
import type { EntityProxy } from "../../services/entity/entity_types.ts";
import type { Transcript } from "../history/transcript.ts";
import { messagesOf } from "../history/turn.ts";
import type { ChatList, ChatRow } from "./chat_list.ts";
import { ignoreMissingMethod } from "./node_calls.ts";

/** The most characters of a title that is made from a message. */
const TITLE_CHARACTERS = 60;

/** The part of a conversation's state that is about its row. */
export interface ListingState {
  readonly turnCount: number;
  /** The time of the latest new message, until it is written to the list. */
  unlistedAt?: number | undefined;
  /** Whether the title may differ from that in the list. */
  isTitleUnlisted?: true | undefined;
  /** The title from `rename`. */
  title?: string | undefined;
  /** The start of the first text. Without `text`, the search for it goes on at `position`. */
  firstText?: { readonly position: number; readonly text?: string | undefined };
}

/** Notes the changes of a chat's row in its state, and writes them to the list later. */
export class Listing {
  readonly #fields: { readonly state: ListingState };
  readonly #transcript: Transcript;
  /** Resolves with the row that {@link begin} has sent, or without one if that has failed. */
  #sent: Promise<ChatRow | undefined> | undefined;

  constructor(fields: { readonly state: ListingState }, transcript: Transcript) {
    this.#fields = fields;
    this.#transcript = transcript;
  }

  /** Moves the chat to the top of the list, or out of it if it has no messages. */
  touch(now: number): void {
    const { state } = this.#fields;
    state.unlistedAt = now;
    if (state.turnCount === 0) state.title = undefined;
  }

  rename(title: string): void {
    const { state } = this.#fields;
    state.title = title;
    state.isTitleUnlisted = true;
  }

  /** Makes sure that no text of a removed turn stays as the title. */
  onRemoved(position: number): void {
    const { state } = this.#fields;
    if (state.firstText === undefined || position > state.firstText.position) return;
    state.firstText = { position };
    state.isTitleUnlisted = true;
  }

  /**
   * Sends a new message's row to the list, and leaves it to {@link write} to await that. A request
   * for the list that comes after the chat's response then finds the row ahead of it.
   */
  async begin(list: EntityProxy<ChatList>, id: string): Promise<void> {
    const { state } = this.#fields;
    if (state.unlistedAt === undefined || this.#sent !== undefined) return;
    const row = { id, updatedAt: state.unlistedAt, title: state.title ?? await this.#firstText() };
    this.#sent = list.put(row).then(() => row, () => undefined);
  }

  async write(list: EntityProxy<ChatList>, id: string): Promise<void> {
    const { state } = this.#fields;
    const { unlistedAt: updatedAt } = state;
    const listed = await this.#sent;
    this.#sent = undefined;
    if (updatedAt === undefined && !state.isTitleUnlisted) return;
    const title = state.title ?? await this.#firstText();
    if (state.turnCount === 0) await list.remove(id);
    else if (updatedAt === undefined) await list.rename(id, title).catch(ignoreMissingMethod);
    else if (listed?.updatedAt !== updatedAt || listed.title !== title) {
      await list.put({ id, updatedAt, title });
    }
    state.unlistedAt = undefined;
    state.isTitleUnlisted = undefined;
  }

  async #firstText(): Promise<string | undefined> {
    const { state } = this.#fields;
    state.firstText ??= { position: 0 };
    while (state.firstText.text === undefined && state.firstText.position < state.turnCount) {
      const position: number = state.firstText.position;
      const turn = await this.#transcript.at(position);
      const text = turn && titleOf(messagesOf(turn));
      state.firstText = text ? { position, text } : { position: position + 1 };
    }
    return state.firstText.text;
  }
}

/** Returns the start of the first text that is not blank, on one line. */
function titleOf(messages: readonly UIMessage[]): string | undefined {
  const parts = messages.flatMap(({ parts }) => parts).filter((part) => part.type === "text");
  const text = parts.map(({ text }) => text.trim()).find(Boolean);
  const line = text?.slice(0, 10 * TITLE_CHARACTERS).replace(/[\s\p{Cc}]+/gu, " ");
  return line && [...line].slice(0, TITLE_CHARACTERS).join("").trim().toWellFormed();
}
