/**
 * Writes to one subject on a NATS server, as its only writer.
 *
 * @module
 */

import { type Clock, sleep } from "../../world/clock.ts";
import { type Entry, NO_ENTRY } from "./message_header.ts";
import type { Message, NatsServer } from "./server.ts";
import { isOvertaken, isUnreachable } from "./errors.ts";

/** How long to repeat a message while the server cannot be reached. */
const RESEND_MS = 5_000;
const RETRY_MS = 100;

/** What became of a message. */
export type Outcome =
  | "stored"
  /** Not stored: another writer has taken over the subject. */
  | "overtaken"
  /** Not stored: an earlier message, whose sender had given up, has arrived after all. */
  | "late";

/** The subject, and its writer. */
export interface SubjectOptions {
  readonly server: NatsServer;
  readonly stream: string;
  readonly subject: string;
  readonly writer: string;
  readonly clock: Clock;
}

/**
 * Adds messages to a subject.
 *
 * Every message names the sequence number that must be the last one before it. So the server
 * refuses a writer as soon as another one has written, and stores a message once, however often it
 * is sent.
 */
export class NatsSubject {
  readonly #options: SubjectOptions;
  #last: Entry = NO_ENTRY;
  #turn = 0;

  constructor(options: SubjectOptions) {
    this.#options = options;
  }

  /** The last message that this writer knows. */
  get last(): Entry {
    return this.#last;
  }

  /** Asks the server for the last message. The next one is added behind it. */
  async fetchLast(): Promise<Message | undefined> {
    const { server, stream, subject } = this.#options;
    const message = await server.last(stream, subject);
    this.#last = message?.entry ?? NO_ENTRY;
    return message;
  }

  /** The first message at a sequence number or behind it. */
  next(sequence: number): Promise<Message | undefined> {
    const { server, stream, subject } = this.#options;
    return server.next(stream, subject, sequence);
  }

  /**
   * Adds a message behind the last known one.
   *
   * @throws The error of the client, if the server refuses the message or cannot be reached. In the
   * second case the message may still arrive; the next call notices that.
   */
  async publish(offset: number, count: number, bytes: Uint8Array): Promise<Outcome> {
    const { clock, writer } = this.#options;
    const entry = { sequence: 0, writer, turn: ++this.#turn, offset, count };
    const deadline = clock.now() + RESEND_MS;
    for (let isAgain = false;; isAgain = true) {
      try {
        return (isAgain ? await this.#outcomeOf(entry) : undefined) ??
          await this.#send(entry, bytes);
      } catch (error) {
        if (!isAgain && isOvertaken(error)) continue; // the server answers, so ask it why, even late
        const isUnsure = isOvertaken(error) || isUnreachable(error);
        if (!isUnsure || clock.now() >= deadline) throw error;
        if (isUnreachable(error)) await sleep(clock, RETRY_MS);
      }
    }
  }

  async #send(entry: Entry, bytes: Uint8Array): Promise<Outcome> {
    const { server, subject } = this.#options;
    const sequence = await server.publish(subject, entry, bytes, this.#last.sequence);
    this.#last = { ...entry, sequence };
    return "stored";
  }

  /** Finds out what became of a message without an answer; `undefined` if it did not arrive. */
  async #outcomeOf({ writer, turn }: Entry): Promise<Outcome | undefined> {
    const { server, stream, subject } = this.#options;
    const last = (await server.last(stream, subject))?.entry ?? NO_ENTRY;
    if (last.sequence === this.#last.sequence) return undefined;
    if (last.writer !== writer) return "overtaken";
    this.#last = last;
    return last.turn === turn ? "stored" : "late";
  }
}
