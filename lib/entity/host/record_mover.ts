/** Sends the records of the backend `"memory"` after their keys, when nodes join and leave. */

import type { Limits } from "../../limits.ts";
import { runInBackground } from "../../service/run_outside_call.ts";
import { sleep } from "../../world/clock.ts";
import type { MemoryStorage } from "../memory_storage.ts";
import type { KnownHost } from "../known_hosts.ts";
import type { MovedRecord } from "../protocol.ts";
import type { EntityHost } from "./entity_host.ts";

const BATCH_BYTES = 1_048_576;
/** More than a message needs beside a record and its key. */
const OVERHEAD_BYTES = 64;
const ANSWER_MS = 5_000;
const PAUSE_MS = 50;

/** The largest record that can move. The other half of a message is for its key and the head. */
export function maxMovedBytes({ maxMessageBytes }: Limits): number {
  return Math.floor(maxMessageBytes / 2);
}

/** Forgets a record only when its next owner has taken it. */
export class RecordMover {
  /** Resolves when no record is left to send; `undefined` if that is so already. */
  moving: Promise<void> | undefined = undefined;
  readonly #host: EntityHost;
  readonly #storage: MemoryStorage;
  readonly #keys = new Set<string>();

  constructor(host: EntityHost, storage: MemoryStorage) {
    this.#host = host;
    this.#storage = storage;
  }

  /** Sends those of the records that belong to other nodes and are not in use. */
  move(keys: Iterable<string> = this.#storage.keys()): void {
    for (const key of keys) if (this.#nextOwner(key) !== undefined) this.#keys.add(key);
    if (this.#keys.size > 0) this.moving ??= runInBackground(() => this.#run());
  }

  /**
   * Takes records, and tells whether it has.
   *
   * While two nodes disagree about the owner, the records stay with the one that is not leaving.
   */
  adopt(records: readonly MovedRecord[], sender: "leaving" | "staying"): boolean {
    const { isLeaving, owners } = this.#host;
    if (isLeaving) return false;
    if (sender !== "leaving" && !records.every(({ key }) => owners.isOwn(key))) return false;
    for (const record of records) this.#storage.adopt(record);
    this.move(records.map(({ key }) => key));
    return true;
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
    const maxBytes = Math.min(BATCH_BYTES, maxMovedBytes(this.#host.services.limits));
    for (const key of this.#keys) {
      const [owner, record] = [this.#nextOwner(key), this.#storage.load(key)];
      if (owner === undefined || record === undefined) {
        this.#keys.delete(key);
        continue;
      }
      const batch = batches.get(owner) ?? { records: [], bytes: 0 };
      const bytes = OVERHEAD_BYTES + 3 * key.length + record.bytes.length;
      if (batch.bytes > 0 && batch.bytes + bytes > maxBytes) continue;
      batch.records.push(record);
      batch.bytes += bytes;
      batches.set(owner, batch);
    }
    return batches;
  }

  async #send({ target }: KnownHost, { records }: { records: MovedRecord[] }): Promise<boolean> {
    const { closed: signal, isLeaving } = this.#host;
    const args = [records, isLeaving ? "leaving" : "staying"];
    const answer = target.ask("adopt", args, { timeoutMs: ANSWER_MS, signal });
    if (await answer.catch(() => false) !== true) return false;
    for (const { key, revision } of records) {
      // Otherwise the key has come back meanwhile, and perhaps the record with it.
      const isGone = this.#nextOwner(key) !== undefined && this.#storage.revision(key) === revision;
      if (isGone) this.#storage.remove(key);
    }
    return true;
  }

  #nextOwner(key: string): KnownHost | undefined {
    const { owners, slots } = this.#host;
    return owners.isOwn(key) || slots.has(key) ? undefined : owners.of(key);
  }
}
