/**
 * Opens writers and readers of topics: the implementation of `system.topic`.
 *
 * @module
 */

import { DEFAULT_TOPIC_OUTBOX, MAX_IDLE_TOPICS } from "../fixed_limits.ts";
import { checkNames } from "../options.ts";
import { randomId } from "../world/random.ts";
import type { ActorSystem } from "../system/actor_system.ts";
import { addWork, resourcesOf } from "../system/services/system_internals.ts";
import type {
  TopicReader,
  TopicReadOptions,
  Topics,
  TopicWriteOptions,
  TopicWriter,
} from "../contracts/topics.ts";
import { Waiting } from "../system/services/waiting.ts";
import { Reader } from "./reader.ts";
import { shutDown } from "./topic_errors.ts";
import { TopicSession } from "./session/topic_session.ts";
import { Writer } from "./writer.ts";

const WRITE_NAMES: ReadonlySet<string> = new Set<keyof TopicWriteOptions>(["writerId"]);
const READ_NAMES: ReadonlySet<string> = new Set<keyof TopicReadOptions>([
  "readerId",
  "outboxCapacity",
]);

const topics = new WeakMap<ActorSystem, SystemTopics>();

/** The topics of a system, always the same object. */
export function topicsOf(system: ActorSystem): Topics {
  const known = topics.get(system);
  if (known !== undefined) return known;
  const made = new SystemTopics(system);
  topics.set(system, made);
  return made;
}

/** Opens topics, and has one session for each topic that is used. */
class SystemTopics implements Topics {
  readonly #system: ActorSystem;
  readonly #waiting: Waiting;
  readonly #sessions = new Map<string, TopicSession>();

  constructor(system: ActorSystem) {
    this.#system = system;
    this.#waiting = new Waiting(resourcesOf(system).clock);
    addWork(system, () => this.#endReaders());
  }

  // deno-lint-ignore require-await -- what is wrong rejects
  async write<T>(name: string, options: TopicWriteOptions = {}): Promise<TopicWriter<T>> {
    if (resourcesOf(this.#system).ended.aborted) throw shutDown(name);
    checkNames("write", options, WRITE_NAMES);
    const { writerId = this.#newId("writer") } = options;
    return new Writer<T>({
      topic: checkText("topic", name),
      writerId: checkText("writerId", writerId),
      isNamed: options.writerId !== undefined,
      waiting: this.#waiting,
      observer: resourcesOf(this.#system).observer,
      session: () => this.#sessionOf(name),
    });
  }

  // deno-lint-ignore require-await -- what is wrong rejects
  async read<T>(name: string, options: TopicReadOptions = {}): Promise<TopicReader<T>> {
    if (resourcesOf(this.#system).draining.aborted) throw shutDown(name);
    checkNames("read", options, READ_NAMES);
    const { readerId = this.#newId("reader"), outboxCapacity = DEFAULT_TOPIC_OUTBOX } = options;
    if (!Number.isSafeInteger(outboxCapacity) || outboxCapacity < 1) {
      throw new RangeError(
        `Cannot read with outboxCapacity ${String(outboxCapacity)}: expected a positive integer`,
      );
    }
    return new Reader<T>({
      topic: checkText("topic", name),
      readerId: checkText("readerId", readerId),
      capacity: outboxCapacity,
      logger: resourcesOf(this.#system, "topic").logger,
      waiting: this.#waiting,
      observer: resourcesOf(this.#system).observer,
      session: () => this.#sessionOf(name),
    });
  }

  #endReaders(): Promise<unknown> | undefined {
    const finished = [...this.#sessions.values()].flatMap((session) => session.endReaders() ?? []);
    return finished.length === 0 ? undefined : Promise.all(finished);
  }

  #newId(kind: string): string {
    return `${kind}_${randomId(resourcesOf(this.#system).random).slice(0, 8)}`;
  }

  #sessionOf(topic: string): TopicSession {
    const known = this.#sessions.get(topic);
    if (known !== undefined) return known;
    if (this.#sessions.size >= MAX_IDLE_TOPICS) this.#endOldestIdle();
    const session = new TopicSession(this.#system, topic, () => {
      if (this.#sessions.get(topic) === session) this.#sessions.delete(topic);
    });
    this.#sessions.set(topic, session);
    return session;
  }

  #endOldestIdle(): void {
    for (const session of this.#sessions.values()) {
      if (session.isIdle) return session.retire();
    }
  }
}

function checkText(what: string, text: unknown): string {
  if (typeof text === "string" && text !== "") return text;
  throw new TypeError(
    `Cannot use "${String(text)}" as "${what}": expected a text that is not empty`,
  );
}
