/**
 * The connection of one bucket to a NATS server with JetStream.
 *
 * @module
 */

import {
  DiscardPolicy,
  jetstream,
  type JetStreamClient,
  type JetStreamManager,
  jetstreamManager,
  type StoredMsg,
  type StreamConfig,
} from "@nats-io/jetstream";
import {
  connect,
  headers,
  type Msg,
  type NatsConnection,
  type NodeConnectionOptions,
  type Subscription,
} from "@nats-io/transport-node";
import { type Clock, endsWithin } from "../../world/clock.ts";
import { asError } from "../../errors.ts";
import { type Entry, ENTRY_HEADER, formatEntry, parseEntry } from "./message_header.ts";

/** How long to wait for one answer, in milliseconds. */
const ANSWER_MS = 2_000;
/** The wait between two tries to reach the server again, in milliseconds. */
const RECONNECT_MS = 250;

/** How to create a stream. */
export interface StreamPlan {
  readonly name: string;
  /** A pattern for the subjects of all buckets. */
  readonly subjects: string;
  readonly replicas: number;
  readonly maxBytes: number | undefined;
  /** Records, or commits of groups. Of the commits only the last message of a bucket is kept. */
  readonly what: "log" | "groups";
}

type NewStream = Partial<StreamConfig> & { readonly name: string };

/** A message of a bucket, with its parsed header. */
export interface Message {
  readonly entry: Entry;
  readonly bytes: Uint8Array;
}

/** A connection that is restored when the server is back. */
export class NatsServer {
  readonly #connection: NatsConnection;
  readonly #client: JetStreamClient;
  readonly #manager: JetStreamManager;
  #held: Subscription | undefined;

  constructor(connection: NatsConnection, manager: JetStreamManager) {
    this.#connection = connection;
    this.#manager = manager;
    this.#client = jetstream(connection, { timeout: ANSWER_MS });
  }

  /** Connects. Fails if the server has no JetStream. */
  static async connect(options: NodeConnectionOptions): Promise<NatsServer> {
    const connection = await connect({
      ...options,
      maxReconnectAttempts: -1,
      reconnectTimeWait: RECONNECT_MS,
    });
    try {
      return new NatsServer(connection, await jetstreamManager(connection, { timeout: ANSWER_MS }));
    } catch (error) {
      await connection.close();
      throw error;
    }
  }

  /** Creates a stream, unless one of that name exists. An existing stream is not changed. */
  async ensure(plan: StreamPlan): Promise<void> {
    const { streams } = this.#manager;
    try {
      await streams.info(plan.name);
    } catch (error) {
      if (asError(error).name !== "StreamNotFoundError") throw error;
      await streams.add(configOf(plan));
    }
  }

  /**
   * Adds a message, if the last one of its subject is still the expected one.
   *
   * @param after The sequence number of the expected last message.
   * @returns The sequence number of the new message.
   */
  async publish(subject: string, entry: Entry, bytes: Uint8Array, after: number): Promise<number> {
    const marks = headers();
    marks.set(ENTRY_HEADER, formatEntry(entry));
    const expect = { lastSubjectSequence: after };
    return (await this.#client.publish(subject, bytes, { headers: marks, expect })).seq;
  }

  /** The last message of a subject. The leader of the stream answers, which knows the newest. */
  async last(stream: string, subject: string): Promise<Message | undefined> {
    return messageOf(await this.#manager.streams.getMessage(stream, { last_by_subj: subject }));
  }

  /** The first message of a subject at a sequence number or behind it. */
  async next(stream: string, subject: string, sequence: number): Promise<Message | undefined> {
    const query = { seq: sequence, next_by_subj: subject };
    // Any replica may answer the first request. If it does not know the newest messages, ask the
    // leader.
    const found = await this.#manager.direct.getMessage(stream, query) ??
      await this.#manager.streams.getMessage(stream, query);
    return messageOf(found);
  }

  /** Subscribes to a subject, to show other nodes that this connection is alive. */
  hold(subject: string): void {
    const callback = (_: unknown, question: Msg) => void question.respond();
    this.#held = this.#connection.subscribe(subject, { callback });
  }

  /** Whether a living connection holds a subject. One that does not answer counts as alive. */
  async isHeld(subject: string): Promise<boolean> {
    try {
      await this.#connection.request(subject, undefined, { timeout: ANSWER_MS });
      return true;
    } catch (error) {
      const { name, cause } = asError(error);
      if (name === "TimeoutError") return true;
      if ([name, asError(cause).name].includes("NoResponders")) return false;
      throw error;
    }
  }

  /** Closes the connection. If the server answers, other nodes can see that when this returns. */
  async close(clock: Clock): Promise<void> {
    this.#held?.unsubscribe();
    const heard = this.#connection.flush().catch(() => {}); // an unreachable server will notice
    await endsWithin(clock, heard, ANSWER_MS);
    await this.#connection.close();
  }
}

function configOf({ name, subjects, replicas, maxBytes, what }: StreamPlan): NewStream {
  const stream = { name, subjects: [subjects], num_replicas: replicas, allow_direct: true };
  if (what === "groups") return { ...stream, max_msgs_per_subject: 1 };
  const full = { ...stream, discard: DiscardPolicy.New }; // refuses, and drops nothing
  return maxBytes === undefined ? full : { ...full, max_bytes: maxBytes };
}

function messageOf(stored: StoredMsg | null): Message | undefined {
  if (stored === null) return undefined;
  const entry = parseEntry(stored.seq, stored.header?.get(ENTRY_HEADER) ?? "");
  // A copy: the client returns a Buffer on the memory that it received from the socket.
  if (entry !== undefined) return { entry, bytes: new Uint8Array(stored.data) };
  throw new TypeError(
    `Cannot read message ${stored.seq} of "${stored.subject}": it is none of a queue`,
  );
}
