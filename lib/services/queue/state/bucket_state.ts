/**
 * The sorted key-value table in which a bucket keeps the state of its jobs, such as leases and
 * retries. A bucket without jobs has none. Where it is depends on the storage:
 *
 * ```text
 * volatile storage           in memory; handed over with the records
 * storage with a table       in that table
 * any other storage          in memory, with its changes logged to a second bucket
 * ```
 *
 * In each case a write is stored whole or not at all, and as durably as the bucket's records.
 */

import type { BucketStorage, RecordBatch, StateTable, TableChanges, TableRow } from "../storage.ts";
import { batchesOf } from "../batches.ts";
import type { BucketName } from "../bucket_name.ts";
import { storageError } from "../storage_error.ts";
import { keyAfter, LAST_KEY } from "./typed_rows.ts";
import { SortedSet } from "../../hosting/sorted_set.ts";

/** The metadata that says that a bucket has a state table; its value is the version of the rows. */
export const HAS_STATE = "$state";
/**
 * Raise it in each release that stores anything new in the rows. Releases up to 0.7.0 write 1 and
 * do not check it. Version 2 only adds what they ignore: `keptUntil`, `setAt` and `j/<group>/c`.
 */
const ROWS_VERSION = 2;

/** The flag of the batch with which a write begins. */
const FIRST = 1;
/** The flag of the batch with which a write ends. */
const LAST = 2;

/** The largest batch that `BucketOpening.purpose` promises to a backend. */
const PROMISED_PART_BYTES = 32_768;
/**
 * The largest batch for the backends of this package. Each batch costs a commit, and one of this
 * size holds a thousand leases.
 */
export const LARGE_PART_BYTES = 262_144;
/** How many bytes of rows a compaction writes at a time. */
const PAGE_BYTES = 262_144;

/**
 * The offset at which a replay begins is committed under this name, as if by a consumer group. A
 * backend may delete what all groups have committed, which here is just what no replay needs.
 */
const REPLAY = "replay";

/** Reading one more batch costs about as much as reading these bytes. */
const BATCH_COST = 2_048;
/** A log below this cost is not compacted. */
const MIN_COST = 524_288;
/**
 * How far the log of a large table may grow beyond its rows. It bounds the time to open a bucket.
 */
const MAX_SURPLUS = 64 * 2 ** 20;

/** Matches the keys of the rows that contain the record of a dead letter; see `group_rows.ts`. */
const RECORD_KEY = /^j\/[^/]*\/v\//;

/** Appends a batch to the log of a table. */
type Append = (batch: RecordBatch) => void | Promise<void>;

/** Roughly what a row costs beside its characters. */
const ROW_BYTES = 96;

/** The rows whose keys have the same first character. */
interface Section {
  readonly values: Map<string, string>;
  /** Absent from a `load` until the first range. Most rows are ids, which are only looked up. */
  keys: SortedSet<string> | undefined;
}

/** Refuses the rows of a later release, with the kind `"not-decodable"`. */
export function checkRowsVersion(version: number, bucket: BucketName): void {
  if (version <= ROWS_VERSION) return;
  throw storageError("open", bucket, {
    kind: "not-decodable",
    retryable: false,
    state: `its jobs have format ${version}, update this package`,
  });
}

/**
 * Opens and closes the state table. Its methods use the bucket's storage, so do not call them while
 * another call to that storage is pending.
 */
export class BucketState {
  /** The rows, unless the storage has a table. */
  readonly memory: MemoryTable = new MemoryTable();
  readonly #storage: BucketStorage;
  readonly #openLog: (() => BucketStorage | Promise<BucketStorage>) | undefined;
  readonly #partBytes: number | undefined;
  #log: BucketStorage | undefined = undefined;
  #table: StateTable | undefined = undefined;

  /**
   * @param openLog Opens the second bucket; absent if the storage is volatile.
   * @param partBytes The largest batch for the second bucket, if it takes more than the contract
   * says.
   */
  constructor(
    storage: BucketStorage,
    openLog?: () => BucketStorage | Promise<BucketStorage>,
    partBytes?: number,
  ) {
    this.#storage = storage;
    this.#openLog = openLog;
    this.#partBytes = partBytes;
  }

  /** Whether the table is in a second bucket, so that it can be written while the first one is. */
  get isLogged(): boolean {
    return this.#log !== undefined;
  }

  /**
   * Opens the table, and creates it if there is none. The commit comes first because it fails on a
   * former owner, which must not open the second bucket and so take it from the present one.
   */
  async open(): Promise<StateTable> {
    if (this.#table !== undefined) return this.#table;
    await this.#storage.commit(HAS_STATE, ROWS_VERSION);
    this.#table = await this.#openTable();
    return this.#table;
  }

  async #openTable(): Promise<StateTable> {
    if (this.#openLog === undefined) return this.memory;
    if (this.#storage.openStateTable) return await this.#storage.openStateTable();
    this.#log ??= await this.#openLog();
    const table = new LoggedTable(this.#log, this.memory, this.#partBytes);
    await table.replay();
    return table;
  }

  async flush(): Promise<void> {
    await this.#log?.flush();
  }

  /** Deletes what is not deleted with the storage. */
  async destroy(): Promise<void> {
    await this.#log?.upkeep?.destroy();
  }

  /** Closes the storage and the second bucket. Waits for both, even if one of them fails. */
  async closeStorages(): Promise<void> {
    const closings = [this.#storage, this.#log].map(async (storage) => await storage?.close());
    await Promise.allSettled(closings);
    await Promise.all(closings);
  }
}

/**
 * A table in memory that logs its changes to a second bucket. After a failed write it must be
 * opened again.
 *
 * This is a stored format. A write is a list of changes as JSON, in one or more batches. The first
 * byte of each batch says whether it is the first and the last one, so a write that was cut off is
 * ignored. When the log has grown, all rows are written again, and what came before them is
 * deleted. That is also the only way to erase a deleted row.
 */
export class LoggedTable implements StateTable {
  readonly #log: BucketStorage;
  readonly #rows: MemoryTable;
  readonly #partBytes: number;
  /** The cost of a replay, in bytes. */
  #cost = 0;
  #hasDeletedRecords = false;

  /**
   * @param rows Empty until {@link LoggedTable.replay}.
   * @param partBytes The largest batch to append.
   */
  constructor(log: BucketStorage, rows: MemoryTable, partBytes: number = PROMISED_PART_BYTES) {
    this.#partBytes = partBytes;
    this.#log = log;
    this.#rows = rows;
  }

  /** The second bucket, to which the table logs its changes. */
  get log(): BucketStorage {
    return this.#log;
  }

  /** Whether the log may still contain the record of a dead letter whose rows were deleted. */
  get hasDeletedRecords(): boolean {
    return this.#hasDeletedRecords;
  }

  /** Reads the log into memory. Call it once, before any other method. */
  async replay(): Promise<void> {
    const start = await this.#log.committed(REPLAY);
    // The last owner may have ended during a compaction, before it had deleted the old batches.
    this.#hasDeletedRecords = (this.#log.upkeep?.start() ?? start) < start;
    let decoder = new TextDecoder();
    let text = "";
    for await (const { bytes } of batchesOf(this.#log, start)) {
      const [flags = 0] = bytes;
      this.#cost += bytes.length + BATCH_COST;
      if (flags & FIRST) {
        decoder = new TextDecoder();
        text = "";
      }
      text += decoder.decode(bytes.subarray(1), { stream: !(flags & LAST) });
      if (!(flags & LAST)) continue;
      const changes: [string, string | null][] = JSON.parse(text);
      this.#rows.load(changes);
      this.#noteDeletions(changes);
    }
  }

  get(key: string): string | undefined {
    return this.#rows.get(key);
  }

  range(from: string, to: string, limit: number): readonly TableRow[] {
    return this.#rows.range(from, to, limit);
  }

  /**
   * @param appendLast Appends the batch that completes the write. If it fails and has certainly
   * stored nothing, the table is unchanged and can still be used.
   */
  async write(changes: TableChanges, appendLast?: Append): Promise<void> {
    if (this.#cost > maxCostOf(this.#rows.bytes)) await this.compact();
    await this.#append([...changes], appendLast);
    this.#rows.write(changes);
    this.#noteDeletions(changes);
  }

  /** Writes all rows again, and deletes the older log. A crash at any step is harmless. */
  async compact(): Promise<void> {
    // Until the commit, a replay reads the old log first, and the copies change none of its rows.
    const start = this.#log.end;
    this.#cost = 0;
    for (let from = "";;) {
      const rows = this.#rows.page(from, PAGE_BYTES);
      const last = rows.at(-1);
      if (last === undefined) break;
      await this.#append(rows);
      from = keyAfter(last[0]);
    }
    await this.#log.flush();
    await this.#log.commit(REPLAY, start);
    await this.#log.upkeep?.trim(start);
    this.#hasDeletedRecords = false;
  }

  #noteDeletions(changes: Iterable<readonly [string, string | null | undefined]>): void {
    if (this.#log.upkeep === undefined) return; // this backend cannot delete batches
    for (const [key, value] of changes) {
      if (typeof value !== "string" && RECORD_KEY.test(key)) this.#hasDeletedRecords = true;
    }
  }

  async #append(
    changes: readonly (readonly [string, string | undefined])[],
    appendLast?: Append,
  ): Promise<void> {
    // The `undefined` of a deleted row becomes `null`. The text is never empty, so even a write
    // without changes appends a batch, which fails on a former owner.
    const all = new TextEncoder().encode(JSON.stringify(changes));
    const size = Math.min(this.#partBytes, this.#log.maxBatchBytes ?? Infinity) - 1; // the flags
    for (let at = 0; at < all.length; at += size) {
      const part = all.subarray(at, at + size);
      const bytes = new Uint8Array(1 + part.length);
      const isLast = at + part.length === all.length;
      bytes[0] = (at === 0 ? FIRST : 0) | (isLast ? LAST : 0);
      bytes.set(part, 1);
      if (isLast && appendLast) await appendLast({ count: 1, bytes });
      else await this.#log.append({ count: 1, bytes });
      this.#cost += bytes.length + BATCH_COST;
    }
  }
}

/**
 * The cost at which the log of a table of some bytes is compacted. Both factors exceed 1, so a log
 * grows in proportion to its rows before they are all written again.
 */
function maxCostOf(bytes: number): number {
  return Math.min(MIN_COST + 3 * bytes, MAX_SURPLUS + 1.25 * bytes);
}

/** A table in memory. It keeps values in maps, and their keys in sorted sets. */
export class MemoryTable implements StateTable {
  /** By the code of the first character, which is ASCII. */
  readonly #sections: (Section | undefined)[] = [];
  #bytes = 0;

  /** Roughly the memory that it takes. */
  get bytes(): number {
    return this.#bytes;
  }

  get(key: string): string | undefined {
    return this.#sections[sectionOf(key)]?.values.get(key);
  }

  range(from: string, to: string, limit: number): TableRow[] {
    const rows: TableRow[] = [];
    for (let code = sectionOf(from); code <= sectionOf(to) && rows.length < limit; code++) {
      const section = this.#sections[code];
      if (section === undefined) continue;
      section.keys ??= new SortedSet(compareKeys, [...section.values.keys()].sort());
      for (const key of section.keys.from(from)) {
        if (key >= to || rows.length >= limit) break;
        rows.push([key, section.values.get(key) ?? ""]);
      }
    }
    return rows;
  }

  /** The rows from a key on, up to about a size; at least one if there is any. */
  page(from: string, maxBytes: number): TableRow[] {
    const rows = this.range(from, LAST_KEY, Math.ceil(maxBytes / ROW_BYTES));
    let bytes = 0;
    for (const [index, [key, value]] of rows.entries()) {
      bytes += costOf(key, value);
      if (bytes > maxBytes) return rows.slice(0, Math.max(1, index));
    }
    return rows;
  }

  write(changes: TableChanges): void {
    for (const [key, value] of changes) this.#set(this.#sectionFor(key), key, value);
  }

  /** Like `write`, for very many changes: the keys are sorted only when a range needs them. */
  load(changes: Iterable<readonly [key: string, value: string | null]>): void {
    for (const [key, value] of changes) {
      const section = this.#sectionFor(key);
      section.keys = undefined;
      this.#set(section, key, value ?? undefined);
    }
  }

  #sectionFor(key: string): Section {
    const code = sectionOf(key);
    this.#sections[code] ??= { values: new Map(), keys: new SortedSet(compareKeys) };
    return this.#sections[code];
  }

  #set({ values, keys }: Section, key: string, value: string | undefined): void {
    const old = values.get(key);
    this.#bytes += costOf(key, value) - costOf(key, old);
    if (value !== undefined) {
      values.set(key, value);
      if (old === undefined) keys?.add(key);
    } else if (values.delete(key)) keys?.delete(key);
  }
}

function sectionOf(key: string): number {
  return key.charCodeAt(0) || 0;
}

function costOf(key: string, value: string | undefined): number {
  return value === undefined ? 0 : key.length + value.length + ROW_BYTES;
}

/** Keys are ASCII, so this is the order of their bytes. */
function compareKeys(one: string, other: string): number {
  if (one < other) return -1;
  return one === other ? 0 : 1;
}
