/**
 * Opens writers and readers of topics: the implementation of `system.topic`.
 *
 * All writers and readers of a topic on this node share one `TopicSession`. That is the connection
 * to the topic's broker, the actor that distributes its messages.
 *
 * @module
 */

import { DEFAULT_TOPIC_OUTBOX, MAX_IDLE_TOPICS } from "../../base/fixed_limits.ts";
import {
  abortSignal,
  checkArgument,
  integer,
  nonEmptyText,
  type OptionTable,
  readOptions,
  withDefault,
} from "../../base/options.ts";
import { randomId } from "../../base/platform/random.ts";
import type { ServiceHost } from "../../actors/system/services/service_host.ts";
import type {
  TopicReader,
  TopicReadOptions,
  Topics,
  TopicWriteOptions,
  TopicWriter,
} from "../../base/contracts/topics.ts";
import { Reader } from "./reader.ts";
import { shutDown } from "./topic_errors.ts";
import { TopicSession } from "./session/topic_session.ts";
import { Writer } from "./writer.ts";

const WRITE_OPTIONS = { writerId: nonEmptyText } satisfies OptionTable<TopicWriteOptions>;
const READ_OPTIONS = {
  readerId: nonEmptyText,
  outboxCapacity: withDefault(integer(1), DEFAULT_TOPIC_OUTBOX),
  signal: abortSignal,
} satisfies OptionTable<TopicReadOptions>;

/** The topics of a system, always the same object. */
export function topicsOf(host: ServiceHost): Topics {
  return host.service(SystemTopics);
}

/** Opens topics, and has one session for each topic that is used. */
class SystemTopics implements Topics {
  readonly #host: ServiceHost;
  readonly #sessions = new Map<string, TopicSession>();

  constructor(host: ServiceHost) {
    this.#host = host.inRoom("topic");
    host.onShutdown("finish", () => this.#endReaders());
  }

  // deno-lint-ignore require-await -- wrong arguments must reject, not throw
  async write<T>(name: string, options: TopicWriteOptions = {}): Promise<TopicWriter<T>> {
    if (this.#host.ended.aborted) throw shutDown(name);
    const { writerId = this.#newId("writer") } = readOptions("write", options, WRITE_OPTIONS);
    return new Writer<T>({
      topic: checkArgument("topic", name, nonEmptyText),
      writerId,
      isNamed: options.writerId !== undefined,
      host: this.#host,
      session: () => this.#sessionOf(name),
    });
  }

  // deno-lint-ignore require-await -- wrong arguments must reject, not throw
  async read<T>(name: string, options: TopicReadOptions = {}): Promise<TopicReader<T>> {
    if (this.#host.draining.aborted) throw shutDown(name);
    const { readerId = this.#newId("reader"), outboxCapacity, signal } = readOptions(
      "read",
      options,
      READ_OPTIONS,
    );
    signal?.throwIfAborted();
    return new Reader<T>({
      topic: checkArgument("topic", name, nonEmptyText),
      readerId,
      capacity: outboxCapacity,
      signal,
      host: this.#host,
      session: () => this.#sessionOf(name),
    });
  }

  #endReaders(): Promise<unknown> | undefined {
    const finished = [...this.#sessions.values()].flatMap((session) => session.endReaders() ?? []);
    return finished.length === 0 ? undefined : Promise.all(finished);
  }

  #newId(kind: string): string {
    return `${kind}_${randomId(this.#host.random).slice(0, 8)}`;
  }

  #sessionOf(topic: string): TopicSession {
    const known = this.#sessions.get(topic);
    if (known !== undefined) return known;
    if (this.#sessions.size >= MAX_IDLE_TOPICS) this.#endOldestIdle();
    const session = new TopicSession(this.#host, topic, () => {
      if (this.#sessions.get(topic) === session) this.#sessions.delete(topic);
    });
    this.#sessions.set(topic, session);
    return session;
  }

  /** Bounds the number of sessions. If none is idle, the limit is exceeded instead. */
  #endOldestIdle(): void {
    for (const session of this.#sessions.values()) {
      if (session.isIdle) return session.retire();
    }
  }
}
