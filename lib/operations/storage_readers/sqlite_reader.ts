/** The `StorageReader` of SQLite: a class is a file, and a queue is a folder of files. */

import type { StorageOptions } from "../../base/contracts/storage_options.ts";
import { isForeign } from "../../services/entity/storage/sqlite/file.ts";
import { isPulsingError, PulsingRuntimeError } from "../../base/errors.ts";
import { queueNameOf, safeName } from "../../services/queue/bucket_file_path.ts";
import { isIntact, SqliteBatches } from "../../services/queue/sqlite/batches.ts";
import { afterOthers, explained } from "../../services/queue/sqlite/bucket_storage.ts";
import { checkFormat } from "../../services/queue/sqlite/claim.ts";
import type { Database } from "../../services/queue/sqlite/files.ts";
import { SqliteGroups } from "../../services/queue/sqlite/groups.ts";
import { folderOf } from "../../services/queue/sqlite/storage.ts";
import type { BucketOpening, ReadLimits, StoredBatch } from "../../services/queue/storage.ts";
import { storageError } from "../../services/queue/storage_error.ts";
import { sqliteFailure } from "../../databases/sqlite/errors.ts";
import { entriesOf, openToRead, statOf, storedName } from "../../databases/sqlite/files.ts";
import type { BucketView, StoredNames } from "./storage_reader.ts";

/** No opening has this epoch, so the statements that write would do nothing. */
const NO_EPOCH = -1;

export const logsJobs = false;

export function names({ storagePath }: StorageOptions): StoredNames {
  const classFolder = storagePath ?? "entity_storage";
  const queueFolder = folderOf(storagePath);
  try {
    const classes = entriesOf(classFolder).flatMap((file) => {
      const name = /^\+?([\w-]{1,64})\.sqlite$/.exec(file)?.[1];
      return name === undefined || isForeign(`${classFolder}/${file}`) ? [] : [name];
    });
    return { classes, ...queuesIn(queueFolder) };
  } catch (cause) {
    const { state, ...failure } = sqliteFailure(queueFolder, cause);
    throw new PulsingRuntimeError(`Cannot list the storage: ${state}`, { ...failure, cause });
  }
}

export async function viewBucket(opening: BucketOpening): Promise<BucketView | undefined> {
  const { queue, bucketId, clock } = opening;
  const folder = folderOf(opening.storagePath);
  const path = `${folder}/${storedName(folder, safeName(queue))}/bucket_${bucketId}.sqlite`;
  const open = () => {
    const database = openToRead(path);
    try {
      return viewOf(database, path, opening);
    } catch (error) {
      database.close();
      throw error;
    }
  };
  try {
    return statOf(path) && await afterOthers(clock, open);
  } catch (error) {
    throw explained("read", opening, path, error);
  }
}

function queuesIn(folder: string): Omit<StoredNames, "classes"> {
  const queues: string[] = [];
  const hashedQueues: string[] = [];
  for (const entry of entriesOf(folder)) {
    if (!entriesOf(`${folder}/${entry}`).includes("bucket_0.sqlite")) continue;
    const safe = entry.replace(/^\+/, "");
    const name = queueNameOf(safe, commitsIn(`${folder}/${entry}/bucket_0.sqlite`));
    if (name === undefined) hashedQueues.push(safe);
    else queues.push(name);
  }
  return { queues, hashedQueues };
}

/** Opens the file only if the names are asked for. One that cannot be read has none. */
function* commitsIn(path: string): Generator<string> {
  let database: Database | undefined;
  try {
    database = openToRead(path);
    yield* new SqliteGroups(database, NO_EPOCH).all().keys();
  } catch {
    // Whoever opens the queue gets the error.
  } finally {
    database?.close();
  }
}

/** Its transaction ends at once. While one is open, the owner cannot empty its log. */
function viewOf(
  database: Database,
  path: string,
  opening: BucketOpening,
): BucketView | undefined {
  database.exec("BEGIN");
  checkFormat({ path, database }, opening);
  const has = (table: string) =>
    database.prepare("SELECT 1 FROM sqlite_schema WHERE name = ?").get(table) !== undefined;
  if (!has("batches")) {
    database.close();
    return undefined;
  }
  const batches = new SqliteBatches(database, NO_EPOCH);
  const last = batches.find(Number.MAX_SAFE_INTEGER);
  const end = last === undefined ? batches.start : last.offset + (isIntact(last) ? last.count : 0);
  const commits = new SqliteGroups(database, NO_EPOCH).all();
  const state = has("state") ? database.prepare("SELECT key, value FROM state").all() : [];
  database.exec("COMMIT");
  return {
    start: batches.start,
    end,
    commits,
    rows: state.map(({ key, value }) => [String(key), String(value)]),
    read(offset, limits) {
      try {
        return readBatches(batches, { from: offset, to: end, limits }, opening);
      } catch (error) {
        throw isPulsingError(error) ? error : explained("read", opening, path, error);
      }
    },
    close: () => database.close(),
  };
}

function readBatches(
  batches: SqliteBatches,
  { from, to, limits }: { from: number; to: number; limits: ReadLimits },
  opening: BucketOpening,
): StoredBatch[] {
  const found: StoredBatch[] = [];
  let bytes = 0;
  let next = from;
  while (next < to && (found.length === 0 || next - from < limits.records)) {
    const batch = batches.find(next);
    if (batch === undefined || batch.offset + batch.count <= next) {
      next = batches.nextAfter(next) ?? to;
      continue;
    }
    bytes += batch.bytes.length;
    if (found.length > 0 && (bytes > limits.bytes || !isIntact(batch))) break;
    if (!isIntact(batch)) {
      const state = `the batch at offset ${batch.offset} is damaged`;
      throw storageError("read", opening, { kind: "storage-corrupt", retryable: false, state });
    }
    found.push(batch);
    next = batch.offset + batch.count;
  }
  return found;
}
