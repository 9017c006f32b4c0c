/**
 * Sends the records of the backend `"memory"` after their keys, when nodes join and leave.
 *
 * Items travel ahead, in as many messages as they need. The receiver keeps them aside until their
 * records come, so a key never has half of its items.
 *
 * A host of version 0.1 would drop them. It gets them packed into the record, which it cannot read but
 * passes on whole. What is too large for that stays here, and that host does not serve the key.
 *
 * @module
 */

import { isPulsingError } from "../../errors.ts";
import type { Limits } from "../../limits.ts";
import { runInBackground } from "../../service/run_outside_call.ts";
import { sleep } from "../../world/clock.ts";
import { randomId } from "../../world/random.ts";
import { MemoryStorage } from "../storage/memory_storage.ts";
import type { KnownHost } from "../ownership/known_hosts.ts";
import type { MovedItem, MovedRecord, Shipment } from "../protocol.ts";
import { FORMAT, isSameBytes, type RecordContent } from "../storage/record_codec.ts";
import type { EntityHost } from "./entity_host.ts";

const TWO_STATES = "two nodes had a state for one key, as after a partition, and the one with " +
  'fewer writes is dropped: use another backend than "memory" to prevent that';

const BATCH_BYTES = 1_048_576;
/** More than a message needs beside a record and its key. */
const OVERHEAD_BYTES = 64;
const ANSWER_MS = 5_000;
const PAUSE_MS = 50;
/** More than a message needs beside an item and its keys. */
const ITEM_OVERHEAD_BYTES = 128;
/** How long items wait for more, or for their records. */
const SHIPMENT_MS = 30_000;

/** Items whose records have not come. */
interface Arrival {
  readonly items: MemoryStorage;
  count: number;
  keepUntil: number;
}

type Packed = RecordContent & { readonly items?: readonly MovedItem[] };

/** The largest record that can move. The other half of a message is for its key and the head. */
export function maxMovedBytes({ maxMessageBytes }: Limits): number {
  return Math.floor(maxMessageBytes / 2);
}

/** Forgets a record only when its next owner has taken it. */
export class RecordMover {
  /** Resolves when no record is left to send; `undefined` if that is so already. */
  moving: Promise<void> | undefined = undefined;
  /** The keys whose items their owner cannot take. */
  readonly withheld: Set<string> = new Set();
  readonly #host: EntityHost;
  readonly #storage: MemoryStorage;
  readonly #keys = new Set<string>();
  readonly #arrivals = new Map<string, Arrival>();

  constructor(host: EntityHost, storage: MemoryStorage) {
    this.#host = host;
    this.#storage = storage;
  }

  /** Sends those of the records that belong to other nodes and are not in use. */
  move(keys: Iterable<string> = this.#storage.allKeys()): void {
    for (const key of keys) {
      this.withheld.delete(key);
      if (this.#nextOwner(key) !== undefined) this.#keys.add(key);
    }
    if (this.#keys.size > 0) this.moving ??= runInBackground(() => this.#run());
  }

  /**
   * Takes records, and tells whether it has.
   *
   * While two nodes disagree about the owner, the records stay with the one that is not leaving.
   */
  adopt(records: readonly MovedRecord[], sender: "leaving" | "staying", sent?: Shipment): boolean {
    const { isLeaving, owners } = this.#host;
    const arrival = sent && this.#arrivals.get(sent.id);
    this.#arrivals.delete(sent?.id ?? "");
    if (isLeaving || arrival?.count !== sent?.count) return false;
    if (sender !== "leaving" && !records.every(({ key }) => owners.isOwn(key))) return false;
    const staged = arrival?.items ?? new MemoryStorage();
    for (const record of records.map((record) => this.#unpacked(record, staged))) {
      const own = this.#storage.load(record.key);
      if (own !== undefined && !isSameBytes(own.bytes, record.bytes)) {
        this.#host.warn(TWO_STATES, {
          key: record.key,
          revisions: [own.revision, record.revision],
        });
      }
      this.#storage.adopt(record, staged);
    }
    this.move(records.map(({ key }) => key));
    return true;
  }

  /** Keeps items aside for a later {@link RecordMover.adopt}, and tells whether it has. */
  adoptItems(shipment: string, items: readonly (readonly [string, MovedItem])[]): boolean {
    if (this.#host.isLeaving) return false;
    const arrival = this.#arrivals.get(shipment) ??
      { items: new MemoryStorage(), count: 0, keepUntil: 0 };
    for (const [key, item] of items) arrival.items.stageItems(key, [item]);
    arrival.count += items.length;
    arrival.keepUntil = this.#host.services.clock.now() + SHIPMENT_MS;
    this.#arrivals.set(shipment, arrival);
    return true;
  }

  /** Forgets the items of senders that have given up. */
  sweep(): void {
    const now = this.#host.services.clock.now();
    for (const [id, { keepUntil }] of this.#arrivals) {
      if (now > keepUntil) this.#arrivals.delete(id);
    }
  }

  async #run(): Promise<void> {
    const { closed, services: { node } } = this.#host;
    while (this.#keys.size > 0 && !closed.aborted) {
      const sent = await Promise.all([...this.#batches()].map((batch) => this.#send(...batch)));
      if (sent.includes(false)) await sleep(node.clock, PAUSE_MS, closed).catch(() => {});
    }
    this.moving = undefined;
  }

  #batches(): Map<KnownHost, { records: MovedRecord[]; bytes: number }> {
    const batches = new Map<KnownHost, { records: MovedRecord[]; bytes: number }>();
    const maxBytes = this.#maxBytes;
    for (const key of this.#keys) {
      const owner = this.#nextOwner(key);
      if (owner !== undefined && (batches.get(owner)?.bytes ?? 0) >= maxBytes) continue;
      const record = owner && this.#recordFor(owner, key);
      if (owner === undefined || record === undefined) {
        this.#keys.delete(key);
        continue;
      }
      const batch = batches.get(owner) ?? { records: [], bytes: 0 };
      const bytes = OVERHEAD_BYTES + 3 * key.length + record.bytes.length;
      if (batch.bytes === 0 || batch.bytes + bytes <= maxBytes) batch.records.push(record);
      batch.bytes += bytes;
      batches.set(owner, batch);
    }
    return batches;
  }

  async #send(owner: KnownHost, { records }: { records: MovedRecord[] }): Promise<boolean> {
    let shipment: Shipment | undefined;
    for (const items of owner.format < FORMAT ? [] : this.#itemBatches(records)) {
      const { id = randomId(this.#host.services.random), count = 0 } = shipment ?? {};
      if (!await this.#ask(owner, "adoptItems", [id, items])) return false;
      shipment = { id, count: count + items.length };
    }
    // A key that has come back meanwhile may have other items than were sent.
    if (records.some(({ key, revision }) => this.#storage.revision(key) !== revision)) return false;
    const sender = this.#host.isLeaving ? "leaving" : "staying";
    if (!await this.#ask(owner, "adopt", [records, sender, shipment])) return false;
    for (const { key, revision } of records) {
      // Otherwise the key has come back meanwhile, and perhaps the record with it.
      const isGone = this.#nextOwner(key) !== undefined && this.#storage.revision(key) === revision;
      if (isGone) this.#storage.remove(key);
    }
    return true;
  }

  async #ask({ target }: KnownHost, method: string, args: unknown[]): Promise<boolean> {
    const answer = target.ask(method, args, { timeoutMs: ANSWER_MS, signal: this.#host.closed });
    return await answer.catch(() => false) === true;
  }

  *#itemBatches(records: readonly MovedRecord[]): Generator<(readonly [string, MovedItem])[]> {
    let [batch, size]: [(readonly [string, MovedItem])[], number] = [[], 0];
    for (const { key } of records) {
      for (const item of this.#storage.allItems(key)) {
        const bytes = ITEM_OVERHEAD_BYTES + 3 * `${key}${item.key}`.length + item.bytes.length;
        if (size > 0 && size + bytes > this.#maxBytes) {
          yield batch;
          [batch, size] = [[], 0];
        }
        batch.push([key, item]);
        size += bytes;
      }
    }
    if (size > 0) yield batch;
  }

  /** `undefined` if there is none, or the owner cannot take it. */
  #recordFor({ format, nodeId }: KnownHost, key: string): MovedRecord | undefined {
    const [{ codec }, record] = [this.#host, this.#storage.load(key)];
    if (record === undefined || format >= FORMAT || !this.#storage.hasItems(key)) return record;
    const items = [...this.#storage.allItems(key)];
    try {
      const packed: Packed = { ...codec.fromRecord(record.bytes, key), items };
      return { ...record, bytes: codec.toRecord(packed).bytes };
    } catch (error) {
      if (!isPulsingError(error)) throw error;
      this.withheld.add(key);
      this.#host.warn("stored collections cannot move to a host before 0.2.0: upgrade it", {
        key,
        host: nodeId,
      });
      return undefined;
    }
  }

  #unpacked(record: MovedRecord, staged: MemoryStorage): MovedRecord {
    if (record.bytes[0] !== FORMAT) return record;
    const { codec } = this.#host;
    const { items, ...content }: Packed = codec.fromRecord(record.bytes, record.key);
    if (items === undefined) return record;
    staged.stageItems(record.key, items);
    return { ...record, bytes: codec.toRecord(content).bytes };
  }

  get #maxBytes(): number {
    return Math.min(BATCH_BYTES, maxMovedBytes(this.#host.services.limits));
  }

  #nextOwner(key: string): KnownHost | undefined {
    const { owners, slots } = this.#host;
    return owners.isOwn(key) || slots.has(key) ? undefined : owners.of(key);
  }
}
