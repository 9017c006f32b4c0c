/** A page's copy of the newest stored messages, and of what it has posted since it loaded them. */

import type { ChatMessage } from "./chat_transport.ts";
import type { MessagePage } from "./page_protocol.ts";

export class KnownMessages {
  /** The version of the copy; `undefined` if all has to be loaded. */
  version: number | undefined;
  hasEarlier = false;
  /** A new question that the server has refused or not confirmed. The page keeps showing it. */
  unsent: ChatMessage | undefined;
  #stored: readonly ChatMessage[];
  /** The ids of the answers that the page has asked for since, and of their confirmed questions. */
  #postedIds: string[] = [];

  constructor(messages: readonly ChatMessage[]) {
    this.#stored = [...messages];
  }

  get oldestId(): string | undefined {
    return this.#stored[0]?.id;
  }

  /** Returns the ids that the page has seen from a question on, and notes that it is asked. */
  ask(question: ChatMessage, answerId: string): string[] {
    const ids = [...this.#stored.map(({ id }) => id), ...this.#postedIds];
    const index = ids.indexOf(question.id);
    const seen = index < 0 ? this.#postedIds : ids.slice(index);
    this.unsent = index < 0 ? question : undefined;
    this.#postedIds = [...this.#postedIds, answerId];
    return seen;
  }

  /** Notes that the server has stored a question. */
  confirm(questionId: string, answerId: string): void {
    if (this.unsent?.id === questionId) this.unsent = undefined;
    const index = this.#postedIds.indexOf(answerId);
    if (index >= 0) this.#postedIds = this.#postedIds.toSpliced(index, 0, questionId);
  }

  /** Takes the changes since {@link version}. Returns false if they lie before the copy's start. */
  update({ version, messages, keptId, hasEarlier }: MessagePage<ChatMessage>): boolean {
    const keptCount = this.#stored.findIndex(({ id }) => id === keptId) + 1;
    if (keptId !== undefined && keptCount === 0) {
      this.version = undefined;
      return false;
    }
    this.version = version;
    if (keptCount === 0) this.hasEarlier = hasEarlier;
    this.#stored = [...this.#stored.slice(0, keptCount), ...messages];
    if (messages.some(({ id }) => id === this.unsent?.id)) this.unsent = undefined;
    this.#postedIds = this.unsent === undefined ? [] : this.#postedIds.slice(-1);
    return true;
  }

  prepend({ messages, hasEarlier }: MessagePage<ChatMessage>): void {
    this.#stored = [...messages, ...this.#stored];
    this.hasEarlier = hasEarlier;
  }

  /** Returns the messages to show. An open answer has no stored parts, so it keeps the shown ones. */
  toShow(shown: readonly ChatMessage[], openId: string | undefined): ChatMessage[] {
    const open = shown.findLast(({ id }) => id === openId);
    const messages = this.#stored.map((message) => message.id === open?.id ? open : message);
    return this.unsent === undefined ? messages : [...messages, this.unsent];
  }
}
