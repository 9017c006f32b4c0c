/**
 * The keys of a bucket that have timers.
 *
 * NATS cannot change two keys at once, so a stored index could miss a timer after a crash. The time
 * is a header of the record instead, and each node follows the headers of the bucket.
 *
 * @module
 */

import { AckPolicy, type Consumer, DeliverPolicy } from "@nats-io/jetstream";
import { nanos } from "@nats-io/transport-node";
import type { NatsClient } from "../../nats/client.ts";
import { type Bucket, DUE_HEADER } from "./bucket.ts";

const BATCH = 4_096;
/** The shortest wait that the client allows. */
const FETCH_MS = 1_000;
/** The server removes a consumer that was not used for this long. */
const INACTIVE_MS = 60_000;

/** Reads what was stored since the last look. */
export class TimerIndex {
  readonly dueAt: Map<string, number> = new Map();
  readonly #client: NatsClient;
  readonly #bucket: Bucket;
  #consumer: Consumer | undefined = undefined;
  #delivered = 0;
  /** The sequence number of the last record that was read. */
  #seen = 0;
  #updating: Promise<void> | undefined = undefined;

  constructor(client: NatsClient, bucket: Bucket) {
    this.#client = client;
    this.#bucket = bucket;
  }

  /** After any doubt about the consumer, the next call goes on with a new one. */
  update(): Promise<void> {
    return this.#updating ??= this.#update().finally(() => this.#updating = undefined);
  }

  async #update(): Promise<void> {
    const { state } = await this.#client.manager.streams.info(this.#bucket.stream);
    while (this.#seen < state.last_seq) {
      const kept = this.#consumer;
      const consumer = kept ?? await this.#newConsumer();
      this.#consumer = undefined;
      // The server may have removed a kept consumer. The failure of a new one must be reported.
      const read = this.#read(consumer);
      if (!await (kept === undefined ? read : read.catch(() => false))) return;
      this.#consumer = consumer;
    }
  }

  /** Returns whether records have arrived, without a gap. */
  async #read(consumer: Consumer): Promise<boolean> {
    const { num_pending } = await consumer.info();
    const before = this.#seen;
    const batch = { max_messages: Math.min(Math.max(num_pending, 1), BATCH), expires: FETCH_MS };
    for await (const { info, subject, headers } of await consumer.fetch(batch)) {
      if (info.deliverySequence !== ++this.#delivered) return false;
      this.#seen = info.streamSequence;
      const [key, dueAt] = [this.#bucket.keyOf(subject), headers?.get(DUE_HEADER)];
      if (dueAt) this.dueAt.set(key, Number(dueAt));
      else this.dueAt.delete(key);
    }
    return this.#seen > before;
  }

  async #newConsumer(): Promise<Consumer> {
    const { manager, jetstream } = this.#client;
    this.#delivered = 0;
    const info = await manager.consumers.add(this.#bucket.stream, {
      deliver_policy: DeliverPolicy.StartSequence,
      opt_start_seq: this.#seen + 1,
      ack_policy: AckPolicy.None,
      headers_only: true,
      mem_storage: true,
      num_replicas: 1,
      inactive_threshold: nanos(INACTIVE_MS),
    });
    return jetstream.consumers.getConsumerFromInfo(info);
  }
}
