/**
 * The keys of a bucket that have timers, and those that are marked as deleted.
 *
 * NATS cannot change two keys at once, so a stored index could miss a timer after a crash. The time
 * is a header of the record instead, and each node follows the headers of the bucket.
 *
 * @module
 */

import { AckPolicy, type Consumer, DeliverPolicy } from "@nats-io/jetstream";
import { type MsgHdrs, nanos } from "@nats-io/transport-node";
import { DUE_HEADER, fromToken, isMarker, ITEMS_HEADER } from "./bucket.ts";
import type { EntityStream } from "./entity_stream.ts";

const BATCH = 4_096;
/** The shortest wait that the client allows. */
const FETCH_MS = 1_000;
/** The server removes a consumer that was not used for this long. */
const INACTIVE_MS = 60_000;
/** A consumer is given up after this many updates without news. There is one each second. */
const MAX_IDLE_UPDATES = 30;

/** The message that says that a key is deleted. */
export interface Marker {
  readonly sequence: number;
  /** The key may still have items below this sequence number; 0 if it has none. */
  readonly itemsBefore: number;
}

/** The marker that a message is, if any. */
export function markerOf(sequence: number, headers: MsgHdrs | undefined): Marker | undefined {
  if (!isMarker(headers)) return undefined;
  return { sequence, itemsBefore: Number(headers?.get(ITEMS_HEADER)) };
}

/** Reads what was stored since the last look. */
export class BucketIndex {
  readonly dueAt: Map<string, number> = new Map();
  /** The keys that have a marker. */
  readonly deleted: Set<string> = new Set();
  /** The markers of keys that may still have items. */
  readonly unfinished: Map<string, Marker> = new Map();
  readonly #stream: EntityStream;
  #consumer: Consumer | undefined = undefined;
  #delivered = 0;
  #idleUpdates = 0;
  /** The sequence number of the last message that was read. */
  #seen = 0;
  #updating: Promise<void> | undefined = undefined;

  constructor(stream: EntityStream) {
    this.#stream = stream;
  }

  /** Reads all that is stored at the time of the call. */
  async update(): Promise<void> {
    await this.#updating?.catch(() => {}); // it began too early, and its caller gets the error
    await (this.#updating ??= this.#stream.run(() => this.#update())
      .finally(() => this.#updating = undefined));
  }

  /**
   * Runs a read of a key, and forgets the key if there is no message. A purge leaves no trace.
   */
  async checking<T>(key: string, read: () => Promise<T | null>): Promise<T | null> {
    const [seen, found] = [this.#seen, await read()];
    if (found === null && seen === this.#seen) this.#note(key, undefined);
    return found;
  }

  async #update(): Promise<void> {
    const { state, config } = await this.#stream.info();
    if (state.last_seq < this.#seen) {
      const fields = { from: this.#seen, to: state.last_seq };
      if (config.num_replicas <= 1) this.#stream.warn("a NATS stream has gone back", fields);
      this.#startOver();
    }
    if (this.#seen < state.last_seq) this.#idleUpdates = 0;
    else if (++this.#idleUpdates >= MAX_IDLE_UPDATES) this.#consumer = undefined;
    while (this.#seen < state.last_seq) {
      const kept = this.#consumer;
      try {
        if (!await this.#read(this.#consumer ??= await this.#newConsumer(), state.last_seq)) return;
      } catch (error) {
        this.#consumer = undefined;
        if (kept === undefined) throw error;
        // Whatever took the consumer may have been a restore, after which numbers are used again.
        this.#startOver();
      }
    }
  }

  /** @returns Whether it is worth going on. */
  async #read(consumer: Consumer, end: number): Promise<boolean> {
    const { num_pending } = await consumer.info();
    const { subjects, root } = this.#stream.plan;
    const before = this.#seen;
    if (num_pending === 0 && await this.#stream.next(subjects, before + 1) === null) {
      this.#seen = end; // the last messages were purged
      return true;
    }
    const batch = { max_messages: Math.min(Math.max(num_pending, 1), BATCH), expires: FETCH_MS };
    let hasGap = false;
    for await (const { info, subject, headers } of await consumer.fetch(batch)) {
      if ((hasGap = info.deliverySequence !== ++this.#delivered)) break;
      this.#seen = info.streamSequence;
      const key = fromToken(subject.slice(root.length));
      if (key !== undefined) this.#note(key, headers);
    }
    if (hasGap || this.#seen === before) this.#consumer = undefined;
    return this.#seen > before;
  }

  #note(key: string, headers: MsgHdrs | undefined): void {
    const [dueAt, marker] = [headers?.get(DUE_HEADER), markerOf(this.#seen, headers)];
    if (dueAt) this.dueAt.set(key, Number(dueAt));
    else this.dueAt.delete(key);
    if (marker) this.deleted.add(key);
    else this.deleted.delete(key);
    if (marker?.itemsBefore) this.unfinished.set(key, marker);
    else this.unfinished.delete(key);
  }

  #startOver(): void {
    this.#consumer = undefined;
    this.#seen = 0;
    this.dueAt.clear();
    this.deleted.clear();
    this.unfinished.clear();
  }

  async #newConsumer(): Promise<Consumer> {
    const { client: { manager, jetstream }, plan } = this.#stream;
    this.#delivered = 0;
    const info = await manager.consumers.add(plan.name, {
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
