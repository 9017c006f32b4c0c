/** A stream on a NATS server, as one bucket sees it. */

import {
  JetStreamApiError,
  type StoredMsg,
  type StreamConfig,
  type StreamInfo,
} from "@nats-io/jetstream";
import type { NatsClient } from "../../nats/client.ts";
import { problemOf } from "../../nats/failure.ts";
import type { BucketOpening } from "../storage.ts";
import { storageError } from "../storage_error.ts";
import { type Entry, ENTRY_HEADER, parseEntry, sequenceOf } from "./message_header.ts";
import { configOf, missingSetting, riskySettings, type StreamPlan } from "./stream_plan.ts";

/** How long only the leader is read, after a direct read has failed. */
const NO_DIRECT_MS = 30_000;

/** A message of a bucket, with its parsed header. */
export interface Message {
  readonly entry: Entry;
  readonly bytes: Uint8Array;
}

/** Who may answer a read. Any replica is faster, but may be behind the leader. */
export type Source = "leader" | "any";

/** Each request is made once. Callers repeat them with {@link StreamClient.run}. */
export class StreamClient {
  readonly client: NatsClient;
  readonly plan: StreamPlan;
  readonly #opening: BucketOpening;
  #config: StreamConfig;
  #noDirectUntil = -Infinity;

  constructor(client: NatsClient, plan: StreamPlan, opening: BucketOpening, config: StreamConfig) {
    this.client = client;
    this.plan = plan;
    this.#opening = opening;
    this.#config = config;
  }

  /**
   * Creates the stream if there is none. The only change to an existing one is a higher size limit.
   *
   * @throws {PulsingRuntimeError} kind `"storage-failed"`: the stream cannot hold the bucket.
   */
  static async open(
    client: NatsClient,
    plan: StreamPlan,
    opening: BucketOpening,
  ): Promise<StreamClient> {
    const { config } = await client.run(() => findOrCreate(client, plan), opening.signal);
    const stream = new StreamClient(client, plan, opening, config);
    stream.#checkSettings();
    await stream.#grow();
    return stream;
  }

  /** The settings, as last seen. */
  get config(): StreamConfig {
    return this.#config;
  }

  /** Runs requests, and repeats them while the servers are unavailable. */
  run<T>(work: () => Promise<T>): Promise<T> {
    return this.client.run(work, this.#opening.signal);
  }

  /** The settings and the size of the stream. */
  async info(): Promise<StreamInfo> {
    const info = await this.client.manager.streams.info(this.plan.name);
    if (info.config.num_replicas > 1 && !info.cluster?.leader) throw notCurrent();
    this.#config = info.config;
    return info;
  }

  /** The last message of the bucket, from the leader. */
  async last(): Promise<Message | undefined> {
    const indexed = await this.indexedLast();
    if (indexed !== undefined || await this.next(1, "leader") === undefined) return indexed;
    const { state } = await this.info();
    const entryAt = async (sequence: number) => (await this.next(sequence, "leader"))?.entry;
    return await this.next(await sequenceOf(Infinity, state.last_seq, entryAt) - 1, "leader");
  }

  /**
   * The message that the server takes for the bucket's last one.
   *
   * After a full account has refused a message, NATS 2.9 finds none, until it stores the next one.
   */
  async indexedLast(): Promise<Message | undefined> {
    const { name, subject } = this.plan;
    return messageOf(await this.client.manager.streams.getMessage(name, { last_by_subj: subject }));
  }

  /** The first message of the bucket at a sequence number or after it. */
  async next(sequence: number, source: Source): Promise<Message | undefined> {
    const query = { seq: sequence, next_by_subj: this.plan.subject };
    const found = source === "any" ? await this.#direct(query) : null;
    return messageOf(found ?? await this.client.manager.streams.getMessage(this.plan.name, query));
  }

  async #direct(query: { seq: number; next_by_subj: string }): Promise<StoredMsg | null> {
    const { clock } = this.#opening;
    if (!this.#config.allow_direct || clock.now() < this.#noDirectUntil) return null;
    try {
      return await this.client.manager.direct.getMessage(this.plan.name, query);
    } catch (error) {
      const isForbidden = problemOf(error) === "permission";
      this.#noDirectUntil = isForbidden ? Infinity : clock.now() + NO_DIRECT_MS;
      return null;
    }
  }

  #checkSettings(): void {
    const { address } = this.client.options;
    const missing = missingSetting(this.plan, this.#config);
    if (missing !== undefined) {
      throw storageError("open", this.#opening, {
        kind: "storage-failed",
        retryable: false,
        address,
        state: `the stream "${this.plan.name}" on the NATS server at "${address}" needs ${missing}`,
      });
    }
    const settings = riskySettings(this.plan, this.#config);
    if (settings.length > 0) this.#warn("settings of a NATS stream can lose data", { settings });
  }

  /** Never shrinks the stream, which would drop records. One that cannot grow is still usable. */
  async #grow(): Promise<void> {
    const { name, maxBytes = 0 } = this.plan;
    const isSmaller = ({ max_bytes }: StreamConfig) => max_bytes > 0 && max_bytes < maxBytes;
    if (!isSmaller(this.#config)) return;
    try {
      await this.run(async () => {
        if (!isSmaller((await this.info()).config)) return;
        const { config } = await this.client.manager.streams.update(name, { max_bytes: maxBytes });
        this.#config = config;
      });
    } catch (error) {
      const reason = this.client.failure(error).state;
      this.#warn("a NATS stream cannot be made larger", { maxBytes, reason });
    }
  }

  /** All buckets share the stream, so only the first one warns. */
  #warn(message: string, fields: Readonly<Record<string, unknown>>): void {
    const { queue, bucketId, logger } = this.#opening;
    if (bucketId === 0) logger.warn(message, { queue, stream: this.plan.name, ...fields });
  }
}

/** The error for an outdated answer, as a new leader may give. The request is repeated. */
export function notCurrent(): Error {
  const description = "the stream has no leader that is up to date";
  return new JetStreamApiError({ code: 503, err_code: 10_008, description });
}

async function findOrCreate({ manager }: NatsClient, plan: StreamPlan): Promise<StreamInfo> {
  try {
    return await manager.streams.info(plan.name);
  } catch (error) {
    if (problemOf(error) !== "no-stream") throw error;
  }
  const add = (maxBytes: number | undefined) => manager.streams.add(configOf(plan, maxBytes));
  try {
    return await add(plan.holds === "records" ? plan.maxBytes : undefined);
  } catch (error) {
    if (problemOf(error) === "max-bytes-required") return await add(plan.maxBytes);
    // Another node may have created it meanwhile, with other settings.
    return await manager.streams.info(plan.name).catch(() => Promise.reject(error));
  }
}

function messageOf(stored: StoredMsg | null): Message | undefined {
  if (stored === null) return undefined;
  const entry = parseEntry(stored.seq, stored.header?.get(ENTRY_HEADER) ?? "");
  // A copy: the client returns a Buffer on the memory that it received from the socket.
  if (entry !== undefined) return { entry, bytes: new Uint8Array(stored.data) };
  throw new TypeError(
    `Cannot read message ${stored.seq} of "${stored.subject}": no queue has written it`,
  );
}
