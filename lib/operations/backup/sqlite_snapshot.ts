/**
 * The snapshot from which a backup reads a folder with SQLite files: one for each entity class, and
 * one for each bucket (partition) of a queue.
 *
 * It takes the write lock of every file, begins a read transaction on each with a second
 * connection, and gives the locks back. So all files are read as of one moment, and writers wait
 * for about a millisecond. Each file keeps its write-ahead log until it has been read.
 *
 * @module
 */

import { DatabaseSync } from "node:sqlite";
import type { StorageOptions } from "../../base/contracts/storage_options.ts";
import { HOLDS_CLASS } from "../../services/entity/key.ts";
import type { ItemQuery } from "../../services/entity/storage/entity_storage.ts";
import type { RecordCodec } from "../../services/entity/storage/record_codec.ts";
import { classIn, isForeign } from "../../services/entity/storage/sqlite/file.ts";
import { type ItemRange, rangeOf, readPage } from "../../services/entity/storage/sqlite/items.ts";
import { isPulsingError, PulsingRuntimeError } from "../../base/errors.ts";
import { queueNameOf } from "../../services/queue/bucket_file_path.ts";
import { bucketKey, type BucketName } from "../../services/queue/bucket_name.ts";
import { isIntact, SqliteBatches } from "../../services/queue/sqlite/batches.ts";
import { checkFormat } from "../../services/queue/sqlite/claim.ts";
import { SqliteGroups } from "../../services/queue/sqlite/groups.ts";
import { folderOf } from "../../base/platform/folder_path.ts";
import type { TableRow } from "../../services/queue/storage.ts";
import { type Connection, statementsOf, tuplesOf } from "../../databases/sqlite/connection.ts";
import { isBusy, sqliteFailure } from "../../databases/sqlite/errors.ts";
import { lacksSharedMemory, openToRead, statOf } from "../../databases/sqlite/files.ts";
import type { ServiceHost } from "../../actors/system/services/service_host.ts";
import { type Clock, machineOf, sleep } from "../../base/platform/clock.ts";
import { TimeSlice } from "../../base/platform/time_slice.ts";
import { type ListedFile, listFiles } from "../storage_readers/sqlite_reader.ts";
import { bucketPages, lostBatch } from "./bucket_pages.ts";
import { frozenPages } from "./entity_pages.ts";
import { PAGE_BYTES, PAGE_ROWS, type Snapshot } from "./snapshot.ts";

/** How long one attempt may keep the locks that it has, while it waits for the others. */
const LOCKING_MS = 30;
/** The pause after an attempt has failed, in which the writers catch up. */
const RETRY_MS = 50;
/** How long the snapshot keeps trying to lock all files. */
const BUSY_MS = 30_000;

/** A file with an open read transaction. */
interface Frozen extends ListedFile, Pick<Connection, "database" | "sql"> {
  /**
   * Set on a full disk, where the file cannot be locked: the time of its last change. The backup
   * fails if that time differs after the file was read.
   */
  readonly changedAt: number | undefined;
}

/** Takes the snapshot. Files of other programs in the folder are ignored. */
export async function takeSnapshot(
  host: ServiceHost,
  storage: StorageOptions,
  codec: RecordCodec,
): Promise<Snapshot> {
  const { clock, ended } = host;
  if (machineOf(clock) !== undefined) {
    const message = "Cannot back up or restore the storage: its files are simulated";
    throw new PulsingRuntimeError(message, { kind: "unsupported" });
  }
  const folder = folderOf("queues", storage);
  const deadline = clock.now() + BUSY_MS;
  for (;;) {
    using readers = new DisposableStack();
    const files = await freeze(storage, readers, clock)
      .catch((error) => Promise.reject(explained(folder, error)));
    if (files !== undefined) return snapshotOf(files, readers, codec);
    if (clock.now() >= deadline) throw explained(folder, "locked");
    await sleep(clock, RETRY_MS, ended);
  }
}

/**
 * Tries once to begin a read transaction on all files at one moment; `undefined` if a writer was in
 * the way, or a file has come or gone.
 */
async function freeze(
  storage: StorageOptions,
  readers: DisposableStack,
  clock: Clock,
): Promise<Frozen[] | undefined> {
  const listed = listFiles(storage);
  const isSame = () => JSON.stringify(listFiles(storage)) === JSON.stringify(listed);
  const slice = new TimeSlice(clock);
  const files: Frozen[] = [];
  const lockerOf = new Map<string, DatabaseSync>();
  const skipped: string[] = [];
  using lockers = new DisposableStack();
  let path = "";
  try {
    for (const file of listed) {
      path = file.path;
      const database = readers.adopt(openToRead(path), close);
      // Another program's database must not be locked, and an empty file may be getting its tables.
      if (file.bucket === undefined && classIn(database, path) === undefined) {
        close(database);
        skipped.push(path);
        continue;
      }
      const locker = lockers.adopt(new DatabaseSync(path), close);
      const changedAt = lacksSharedMemory(locker) ? changeTimeOf(path) : undefined;
      if (changedAt === undefined) lockerOf.set(path, locker);
      // The first read of a connection is slow, so it comes before any lock is taken.
      for (const one of [database, lockerOf.get(path)]) {
        one?.exec("SELECT count(*) FROM sqlite_schema");
      }
      files.push({ ...file, database, sql: statementsOf(database), changedAt });
      await slice.pause();
    }
    // Nothing waits from here on, so no transaction of this thread is open or can begin.
    using locks = new DisposableStack();
    const deadline = clock.now() + LOCKING_MS;
    for (const [own, locker] of lockerOf) {
      path = own;
      locker.exec(`PRAGMA busy_timeout = ${Math.max(0, Math.ceil(deadline - clock.now()))}`);
      locker.exec("BEGIN IMMEDIATE");
      locks.defer(() => locker.exec("ROLLBACK"));
    }
    for (const { database } of files) database.exec("BEGIN; SELECT count(*) FROM sqlite_schema");
    return isSame() && skipped.every(isForeign) ? files : undefined;
  } catch (error) {
    if (isBusy(error) || !isSame()) return undefined;
    throw explained(path, error);
  }
}

/**
 * Sorts the frozen files into classes and buckets, and closes those that are neither. The file of
 * an operator's holds (`HOLDS_CLASS`) is no data of the app.
 */
function snapshotOf(files: Frozen[], readers: DisposableStack, codec: RecordCodec): Snapshot {
  const classes = new Map<string, Frozen & { readonly id: string }>();
  const buckets = new Map<string, Frozen & { readonly name: BucketName }>();
  const unnamedQueues: string[] = [];
  for (const [folder, group] of Map.groupBy(files, ({ bucket }) => bucket?.folder)) {
    if (folder === undefined) {
      for (const file of group) {
        const { name = HOLDS_CLASS, id = "" } = classIn(file.database, file.path) ?? {};
        // A copy such as "Cart_old.sqlite" has the name and the id of its original inside.
        const isCopy = file.className !== name;
        if (name !== HOLDS_CLASS && !isCopy) classes.set(name, { ...file, id });
      }
      continue;
    }
    const used = group.map((file) => ({ file, commits: commitsIn(file) }))
      .filter(({ commits }) => commits.length > 0);
    const queue = queueNameOf(folder, used.flatMap(({ commits }) => commits));
    if (queue === undefined && used.length > 0) unnamedQueues.push(folder);
    if (queue === undefined) continue;
    for (const { file } of used) {
      const name = { queue, bucketId: file.bucket?.bucketId ?? 0 };
      buckets.set(bucketKey(name), { ...file, name });
    }
  }
  const needed = new Set([...classes.values(), ...buckets.values()].map(({ path }) => path));
  for (const { path, database } of files) if (!needed.has(path)) close(database);
  const owned = readers.move();
  return {
    isOneMoment: true,
    mayBeInUse: classes.size > 0,
    classes: [...classes.keys()],
    buckets: [...buckets.values()].map(({ name }) => name),
    unnamedQueues,
    storageId: (name) => classes.get(name)?.id,
    bytesOf: (name) =>
      bytesIn(typeof name === "string" ? classes.get(name) : buckets.get(bucketKey(name))),
    entities: (name) => readOnce(classes.get(name), (file) => entitiesIn(file, name, codec)),
    bucket: (name) => readOnce(buckets.get(bucketKey(name)), (file) => bucketIn(file, name)),
    [Symbol.asyncDispose]: () => Promise.resolve(owned.dispose()),
  };
}

/** The size of a database, including what is still in its write-ahead log. */
function bytesIn(file: Frozen | undefined): number {
  const query = "SELECT page_count * page_size AS bytes FROM pragma_page_count, pragma_page_size";
  return Number(file?.sql(query).get()?.["bytes"] ?? 0);
}

/**
 * The names of a bucket's commits: the numbers that it stores beside its records, such as the
 * offsets of consumer groups. A node stores some before the first record, so a file without any is
 * unused.
 */
function commitsIn(file: Frozen): string[] {
  try {
    checkFormat(file, { queue: file.bucket?.folder ?? "", bucketId: file.bucket?.bucketId ?? 0 });
    return has(file, "groups") ? [...new SqliteGroups(file.database, 0).all().keys()] : [];
  } catch (error) {
    throw explained(file.path, error);
  }
}

/**
 * Reads a file and closes it, so that the node that uses it can empty its write-ahead log again.
 */
async function* readOnce<T>(
  file: Frozen | undefined,
  read: (file: Frozen) => AsyncIterable<T>,
): AsyncGenerator<T, void> {
  if (file === undefined) return;
  try {
    yield* read(file);
    if (file.changedAt !== undefined && file.changedAt !== changeTimeOf(file.path)) {
      const message = `Cannot read the storage: "${file.path}" has changed meanwhile, try again`;
      throw new PulsingRuntimeError(message, { kind: "storage-in-use", retryable: true });
    }
  } catch (error) {
    throw explained(file.path, error);
  } finally {
    close(file.database);
  }
}

function entitiesIn(file: Frozen, name: string, codec: RecordCodec) {
  const from = "FROM entities WHERE key > ? ORDER BY key";
  const records = (after: string) =>
    pageOf<[string, Uint8Array]>(file, { columns: "key, record", size: "record", from }, after)
      .map(([key, record]) => ({ key, record }));
  const hasItems = has(file, "items");
  async function* items(key: string, query: ItemQuery) {
    if (!hasItems) return;
    for (let left: ItemRange | undefined = rangeOf(query); left && left.limit > 0;) {
      const page = readPage(file, key, left);
      yield page.items;
      left = page.rest;
    }
  }
  return frozenPages({ name, readsAhead: 1, records, items }, codec);
}

function bucketIn(file: Frozen, name: BucketName) {
  const batches = new SqliteBatches(file.database, 0);
  const { start } = batches;
  const last = batches.find(Number.MAX_SAFE_INTEGER);
  const end = last === undefined ? start : last.offset + last.count;
  const read = (first: number) => {
    const from = "FROM batches WHERE offset >= ? ORDER BY offset";
    const query = { columns: "offset, count, checksum, bytes", size: "bytes", from };
    const rows = pageOf<[number, number, number, Uint8Array]>(file, query, first);
    return rows.map(([offset, count, checksum, bytes]) => {
      if (!isIntact({ offset, count, checksum, bytes })) throw lostBatch(name, offset);
      return { offset, count, bytes };
    });
  };
  const rowsFrom = (first: string): TableRow[] => {
    if (!has(file, "state")) return [];
    const from = "FROM state WHERE key >= ? ORDER BY key";
    return pageOf<TableRow>(file, { columns: "key, value", size: "value", from }, first);
  };
  const commits = new SqliteGroups(file.database, 0).all();
  return bucketPages(name, { start, end, commits, read }, rowsFrom);
}

/** Reads one page. The sizes come first, because SQLite knows them without reading the values. */
function pageOf<Row extends readonly unknown[]>(
  { sql }: Frozen,
  { columns, size, from }: Record<"columns" | "size" | "from", string>,
  bound: string | number,
): Row[] {
  const fitting = sql(`SELECT count(*) AS rows FROM (
    SELECT sum(size) OVER (ROWS UNBOUNDED PRECEDING) - size AS before
    FROM (SELECT length(${size}) AS size ${from} LIMIT ${PAGE_ROWS})
  ) WHERE before < ${PAGE_BYTES}`).get(bound)?.["rows"];
  return tuplesOf(sql(`SELECT ${columns} ${from} LIMIT ?`), bound, Number(fitting));
}

function has({ sql }: Frozen, table: string): boolean {
  return sql("SELECT 1 FROM sqlite_schema WHERE name = ?").get(table) !== undefined;
}

function changeTimeOf(path: string): number | undefined {
  return statOf(path)?.mtime?.getTime();
}

function close(database: DatabaseSync): void {
  if (database.isOpen) database.close();
}

function explained(path: string, cause: unknown): Error {
  if (isPulsingError(cause)) return cause;
  const { state, ...failure } = sqliteFailure(path, cause);
  return new PulsingRuntimeError(`Cannot read the storage: ${state}`, { ...failure, cause });
}
