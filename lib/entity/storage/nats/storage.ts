/**
 * The backend `"nats"`.
 *
 * NATS has no transaction over several subjects, so the conditional write of the record decides.
 * The record carries the latest changes of its items as a backlog. When that has grown, a commit
 * first applies it to the stream of items, which can be repeated. Changes that are too large for the
 * record are spilled before it, and are unreachable unless it is stored.
 *
 * A delete writes a marker, removes the items, and notes that in a second marker. Any node that finds
 * the first one finishes that. The marker stays: after a crash, a current server finds replaced
 * messages in its files again, and without the marker the last of them would be the record.
 *
 * A marker also fences an import of a key without a record. Its commit expects the message that the key
 * had before its first item, and a sweep writes a marker before it drops any.
 *
 * @module
 */

import { isPulsingError, PulsingRuntimeError } from "../../../errors.ts";
import { NatsClient } from "../../../nats/client.ts";
import { type NatsFailure, natsFailure, problemOf } from "../../../nats/failure.ts";
import { natsOptions } from "../../../nats/options.ts";
import { randomId } from "../../../world/random.ts";
import { dueAmong } from "../memory_storage.ts";
import { compareUtf8 } from "../../sorted_keys.ts";
import type {
  DueEntity,
  EntityBackend,
  EntityOpening,
  EntityRecord,
  EntityStorage,
  ItemChange,
  ItemQuery,
  StoredEntity,
  StoredItem,
} from "../entity_storage.ts";
import { type Backlog, merge, sizeOf } from "./backlog.ts";
import { planStream } from "./bucket.ts";
import type { Marker } from "./bucket_index.ts";
import { EntityStream } from "./entity_stream.ts";
import { isWithin, Items } from "./items.ts";
import { type Head, NO_HEAD, Records } from "./records.ts";

/** A backlog is applied before it would pass this size. Each commit writes all of it again. */
const BACKLOG_BYTES = 8_192;
/** The most that one commit adds to its record. More is spilled. */
const MAX_INLINE_BYTES = 65_536;
/** More than a backlog without changes adds to a record. */
const PACKING_BYTES = 160;
/** The markers that one look for timers cleans up. */
const MAX_SWEPT = 32;

/** Connects, and creates the bucket of the class if there is none. */
export const openNatsStorage: EntityBackend = async (opening) => {
  const options = natsOptions(opening.backendOptions);
  let client: NatsClient | undefined;
  try {
    client = await NatsClient.connect(options, opening.clock, opening);
    const plan = planStream(options, opening.name, "records");
    return new NatsStorage(opening, await EntityStream.open(client, plan, opening));
  } catch (error) {
    await client?.close();
    throw explained("open", opening, natsFailure(options.address, error), error);
  }
};

class NatsStorage implements EntityStorage {
  readonly id: string;
  readonly #opening: EntityOpening;
  readonly #client: NatsClient;
  readonly #records: Records;
  /** A class without collections never creates their stream. */
  #opened: Promise<Items> | undefined = undefined;
  /** Each marker is tried once. */
  readonly #swept = new WeakSet<Marker>();
  /** For each key that is being imported: its head before the first item. */
  readonly #beforeImport = new Map<string, Head>();
  #hasWarned = false;

  constructor(opening: EntityOpening, stream: EntityStream) {
    this.id = stream.plan.name;
    this.#opening = opening;
    this.#client = stream.client;
    this.#records = new Records(stream, opening.random);
  }

  async load(key: string): Promise<StoredEntity | undefined> {
    const { head, bytes } = await this.#try("load", () => this.#records.load(key));
    return bytes && { revision: head.revision, bytes };
  }

  revision(key: string): Promise<number> {
    return this.#try("load", () => this.#records.revision(key));
  }

  store(key: string, record: EntityRecord, expected: number): Promise<number | undefined> {
    return this.#try("store", async () => {
      const known = this.#records.known(key);
      const old = known?.revision === expected ? known : { ...NO_HEAD, revision: expected };
      return (await this.#replace(key, old, record))?.revision;
    });
  }

  commit(
    key: string,
    record: EntityRecord & { readonly changes: readonly ItemChange[] },
    expected: number,
  ): Promise<number | undefined> {
    const pinned = expected === 0 ? this.#beforeImport.get(key) : undefined;
    this.#beforeImport.delete(key);
    return this.#try("store", async () => {
      const items = await this.#items();
      items.assertFit(key, record.changes);
      const old = pinned ?? await this.#records.head(key, expected);
      if (old.revision !== expected) return undefined;
      const head = await (pinned
        ? this.#replaceOnce(key, old, record, record.changes)
        : this.#replace(key, old, record, record.changes));
      if (head !== undefined && (isLarge(head.backlog) || freesRoom(record.changes))) {
        await this.#tidy(this.#apply(key, head));
      }
      return head?.revision;
    });
  }

  async *readItems(key: string, query: ItemQuery, revision: number): AsyncGenerator<StoredItem> {
    try {
      const head = await this.#records.head(key, revision);
      if (head.revision > 0) yield* (await this.#items()).read(key, query, head.backlog);
    } catch (error) {
      throw explained("load", this.#opening, this.#client.failure(error), error);
    }
  }

  stageItems(key: string, changes: readonly ItemChange[]): Promise<void> {
    const isFilling = changes.some(({ kind }) => kind === "put");
    if (!isFilling && changes.length > 0) this.#beforeImport.delete(key);
    return this.#try("store", async () => {
      const items = await this.#items();
      items.assertFit(key, changes);
      if (isFilling && !this.#beforeImport.has(key)) {
        this.#beforeImport.set(key, await this.#settledHead(key));
      }
      await items.stage(key, changes);
    });
  }

  stagedCollections(key: string): Promise<string[]> {
    return this.#try(
      "load",
      async () => await this.#hasItems() ? await (await this.#items()).staged.ids(key) : [],
    );
  }

  async *stagedKeys(before: number): AsyncGenerator<string> {
    yield* await this.#try("list", async () => {
      if (!await this.#hasItems()) return [];
      const items = await this.#items();
      for await (const spill of items.firstSpills(before)) await this.#tidy(this.#settle(spill));
      const keys = await Array.fromAsync(items.staged.keys(before));
      // If that is refused, another message has come, which fences as well.
      for (const key of keys) await this.#fence(key, (await this.#records.load(key)).head);
      return keys;
    });
  }

  endStaging(key: string): Promise<void> {
    return this.#try("store", async () => {
      if (await this.#hasItems()) await (await this.#items()).staged.remove(key);
    });
  }

  delete(key: string, expected: number): Promise<boolean> {
    return this.#try("delete", async () => {
      const itemsBefore = await this.#hasItems() ? await (await this.#items()).end() : 0;
      const spill = this.#records.known(key)?.backlog.spill;
      const marker = await this.#records.mark(key, expected, itemsBefore);
      if (marker === undefined) return false;
      if (spill !== undefined) await this.#tidy((await this.#items()).removeSpill(key, spill));
      await this.#tidy(this.#sweep(key, marker));
      return true;
    });
  }

  async *keys(prefix: string, after?: string): AsyncGenerator<string> {
    const keys = await this.#try("list", () => this.#records.index.keys(isWithin(prefix, after)));
    yield* keys.sort(compareUtf8);
  }

  async *due(until: number): AsyncGenerator<DueEntity> {
    await this.#try("load", () => this.#updateIndex());
    yield* dueAmong(this.#records.index.dueAt, until);
  }

  count(): Promise<number> {
    return this.#try("load", async () => {
      await this.#updateIndex();
      return await this.#records.index.count();
    });
  }

  close(): Promise<void> {
    return this.#client.close();
  }

  /** A key without a record may have a marker or none, and that can change meanwhile. */
  async #replace(
    key: string,
    old: Head,
    record: EntityRecord,
    changes?: readonly ItemChange[],
  ): Promise<Head | undefined> {
    while (true) {
      const stored = await this.#replaceOnce(key, old, record, changes);
      if (stored !== undefined || old.revision > 0) return stored;
      const { head } = await this.#records.load(key);
      if (head.revision > 0 || head.marker?.sequence === old.marker?.sequence) return undefined;
      old = head;
    }
  }

  /** Each try has a spill of its own. So any later message of the key makes a spill safe to remove. */
  async #replaceOnce(
    key: string,
    old: Head,
    record: EntityRecord,
    changes: readonly ItemChange[] | undefined,
  ): Promise<Head | undefined> {
    const backlog = changes && await this.#nextBacklog(key, old, record.bytes, changes);
    if (changes !== undefined && backlog === undefined) return undefined;
    // The record takes the place of the marker, which is the only trace of these items.
    if (old.marker !== undefined) await this.#removeItems(key, old.marker);
    const stored = await this.#records.replace(key, old, record, backlog);
    if (stored === undefined && backlog?.spill && backlog.spill !== old.backlog.spill) {
      await this.#tidy((await this.#items()).removeSpill(key, backlog.spill));
    }
    return stored;
  }

  /** The backlog for the record that follows `old`; `undefined` if another one has done so. */
  async #nextBacklog(
    key: string,
    old: Head,
    record: Uint8Array,
    added: readonly ItemChange[],
  ): Promise<Backlog | undefined> {
    const records = this.#records;
    const free = records.stream.roomIn(records.subjectOf(key)) - record.length - PACKING_BYTES;
    const room = Math.max(0, Math.min(free, MAX_INLINE_BYTES));
    const changes = merge(old.backlog.changes, added);
    // What frees room must not depend on the backlog, for which a full stream has none.
    const limit = freesRoom(added) ? free : old.backlog.spill ? -1 : Math.min(room, BACKLOG_BYTES);
    if (sizeOf(changes) <= limit) return { ...old.backlog, changes };
    const left = await this.#apply(key, old);
    if (left === undefined) return undefined;
    if (sizeOf(added) <= room) return { ...left, changes: added };
    const id = randomId(this.#opening.random);
    return await (await this.#items()).spill(key, added, { id, revision: old.revision });
  }

  async #apply(key: string, head: Head): Promise<Backlog | undefined> {
    const { revision } = head;
    const holds = async (least: number) => await this.#records.revision(key, least) === revision;
    const backlog = await (await this.#items()).apply(key, head.backlog, { revision, holds });
    if (backlog !== undefined) this.#records.remember(key, { ...head, backlog });
    return backlog;
  }

  async #updateIndex(): Promise<void> {
    const { index } = this.#records;
    await index.update();
    const found = index.unfinished.entries().filter(([, marker]) => !this.#swept.has(marker));
    const sweeps = found.take(MAX_SWEPT).map(([key, marker]) => this.#sweep(key, marker));
    await Promise.all(sweeps.map((sweep) => this.#tidy(sweep)));
  }

  /** Finishes a delete. It has a bound and a condition, so it spares a key that is used again. */
  async #sweep(key: string, marker: Marker): Promise<void> {
    if (marker.itemsBefore === 0) return;
    this.#swept.add(marker);
    await this.#removeItems(key, marker);
    await this.#records.mark(key, marker.sequence, 0);
  }

  /** Applies or removes the spill of a first record, whose writer has crashed or is frozen. */
  async #settle({ key, path }: { key: string; path: string }): Promise<void> {
    const { head } = await this.#records.load(key);
    if (head.backlog.spill?.path === path) return void await this.#apply(key, head);
    if (await this.#fence(key, head)) await (await this.#items()).removeSpill(key, { path });
  }

  /** Makes sure that no first record is written that was begun before; `false` if the head is old. */
  async #fence(key: string, { revision, marker }: Head): Promise<boolean> {
    const { sequence = 0, itemsBefore = 0 } = marker ?? {};
    return revision > 0 || await this.#records.mark(key, sequence, itemsBefore) !== undefined;
  }

  /** The head of a key after its delete is finished, since that replaces the marker. */
  async #settledHead(key: string): Promise<Head> {
    const { head } = await this.#records.load(key);
    if (!head.marker?.itemsBefore) return head;
    await this.#sweep(key, head.marker);
    return (await this.#records.load(key)).head;
  }

  async #removeItems(key: string, { itemsBefore }: Marker): Promise<void> {
    if (itemsBefore > 0) await (await this.#items()).removeAll(key, itemsBefore);
  }

  #items(): Promise<Items> {
    const opening = this.#opening;
    const open = async () => {
      const plan = planStream(this.#client.options, opening.name, "items");
      return new Items(await EntityStream.open(this.#client, plan, opening));
    };
    return this.#opened ??= open().catch((error) => {
      this.#opened = undefined;
      throw error;
    });
  }

  async #hasItems(): Promise<boolean> {
    if (this.#opened !== undefined) return true;
    const { name } = planStream(this.#client.options, this.#opening.name, "items");
    return await this.#client.run(() =>
      this.#client.manager.streams.info(name).then(
        () => true,
        (error) => problemOf(error) === "no-stream" ? false : Promise.reject(error),
      )
    );
  }

  /** Waits for work that follows a decided write. Its failure loses nothing, and costs only room. */
  async #tidy(work: Promise<unknown>): Promise<void> {
    try {
      await work;
    } catch (error) {
      if (this.#hasWarned || this.#client.connection.isClosed()) return;
      this.#hasWarned = true;
      const reason = this.#client.failure(error).state;
      this.#records.stream.warn("entities on NATS cannot be cleaned up", { reason });
    }
  }

  async #try<R>(verb: string, work: () => Promise<R>): Promise<R> {
    try {
      return await work();
    } catch (error) {
      throw explained(verb, this.#opening, this.#client.failure(error), error);
    }
  }
}

/** A large backlog is applied at once, so that the next small commit does not pay for it. */
function isLarge({ spill, changes }: Backlog): boolean {
  return spill !== undefined || sizeOf(changes) > BACKLOG_BYTES;
}

/** Whether changes drop a collection, or only remove items. */
function freesRoom(changes: readonly ItemChange[]): boolean {
  return changes.some(({ kind }) => kind === "drop") ||
    (changes.length > 0 && changes.every(({ kind }) => kind !== "put"));
}

function explained(
  verb: string,
  { name }: EntityOpening,
  { state, ...failure }: NatsFailure,
  cause: unknown,
): Error {
  if (isPulsingError(cause)) return cause;
  const message = `Cannot ${verb} the state of "${name}": ${state}`;
  return new PulsingRuntimeError(message, { ...failure, cause });
}
