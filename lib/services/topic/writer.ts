/**
 * The writer of a topic that users get from `system.topic`.
 *
 * It publishes through the node's session, its one connection to the topic's broker, the actor that
 * distributes the messages. `close` waits for the messages that are still being published.
 *
 * @module
 */

import { PulsingRuntimeError } from "../../base/errors.ts";
import type {
  PublishOptions,
  PublishResult,
  TopicStats,
  TopicWaitOptions,
  TopicWriter,
} from "../../base/contracts/topics.ts";
import { WAIT_OPTIONS, within } from "../../actors/system/services/waiting.ts";
import type { TopicSession } from "./session/topic_session.ts";
import type { ServiceHost } from "../../actors/system/services/service_host.ts";
import { currentGate } from "../hosting/run_outside_call.ts";
import { checkOptions, oneOf, type OptionTable } from "../../base/options.ts";

const PUBLISH_OPTIONS: OptionTable<PublishOptions> = {
  mode: oneOf("fire-and-forget", "best-effort", "wait-all", "wait-any"),
  ...WAIT_OPTIONS,
};
const NO_OPTIONS: PublishOptions = Object.freeze({});

/** What a writer needs. */
export interface WriterParts {
  readonly topic: string;
  readonly writerId: string;
  /**
   * Whether the user has chosen the id. Only then is it sent, since a reader may have the same id,
   * and does not get this writer's messages.
   */
  readonly isNamed: boolean;
  readonly host: ServiceHost;
  /** Returns the session of this node for the topic. */
  session(): TopicSession;
}

/** Publishes through the session that all writers of a node share. */
export class Writer<T> implements TopicWriter<T> {
  readonly topic: string;
  readonly writerId: string;
  readonly #parts: WriterParts;
  /** The number of messages that are being published: `close` waits for them. */
  #pending = 0;
  #idle: PromiseWithResolvers<void> | undefined = undefined;
  readonly #onSettled = (): void => {
    this.#pending--;
    if (this.#pending > 0) return;
    this.#idle?.resolve();
    this.#idle = undefined;
  };
  #isClosed = false;

  constructor(parts: WriterParts) {
    this.#parts = parts;
    this.topic = parts.topic;
    this.writerId = parts.writerId;
  }

  publish(message: T, options: PublishOptions = NO_OPTIONS): Promise<PublishResult> {
    const work = this.#parts.host.observer()?.begin({
      kind: "send",
      service: "topic",
      name: this.topic,
    });
    // If an entity (an actor with stored state) publishes, its gate holds the message back until
    // its changes are stored.
    const gate = currentGate();
    const sent = gate?.pass(message, (copy) => this.#publish(copy, options)) ??
      this.#publish(message, options);
    const published = work === undefined ? sent : work.endWith(sent);
    // As with a tell, nobody needs to handle the rejection of a fire-and-forget message. `#publish`
    // has marked its own promise as handled, but a gate or a span makes a new one.
    if (isTold(options) && (gate ?? work) !== undefined) published.catch(() => {});
    return published;
  }

  /**
   * Publishes a message. Not async, and with one `then`: more promises cost a tenth of the time.
   */
  #publish(message: T, options: PublishOptions): Promise<PublishResult> {
    let result: Promise<PublishResult>;
    try {
      if (options !== NO_OPTIONS) checkOptions("publish", options, PUBLISH_OPTIONS);
      if (this.#isClosed) throw closed(this.topic);
      const { isNamed, writerId } = this.#parts;
      result = this.#parts.session().publish(message, isNamed ? writerId : undefined, options);
    } catch (error) {
      result = Promise.reject(error);
    }
    this.#pending++;
    if (!isTold(options)) return result.finally(this.#onSettled);
    result.then(this.#onSettled, this.#onSettled);
    return result;
  }

  async stats(options: TopicWaitOptions = {}): Promise<TopicStats> {
    checkOptions("stats", options, WAIT_OPTIONS);
    const { host, session } = this.#parts;
    return await within(
      host.clock,
      session().stats(),
      `ask for stats of topic "${this.topic}"`,
      options,
    );
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    if (this.#pending === 0) return;
    this.#idle ??= Promise.withResolvers();
    await this.#idle.promise;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }
}

/** Whether the publisher waits only for the broker, not for readers. */
function isTold(options: PublishOptions | undefined): boolean {
  return (options?.mode ?? "fire-and-forget") === "fire-and-forget";
}

function closed(topic: string): PulsingRuntimeError {
  return new PulsingRuntimeError(`Cannot publish to topic "${topic}": the writer is closed`, {
    kind: "stream-closed",
  });
}
