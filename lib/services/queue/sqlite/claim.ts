/**
 * Takes over the SQLite file of a queue's bucket, so that the node that owned it before cannot
 * write to it any more. It also creates the tables, and finds the end of the log after a crash.
 *
 * The file counts how often it was opened: this number is its epoch. Every write has the epoch of
 * its own opening as a condition, and so does nothing after the next opening:
 *
 * ```text
 * node A opens the file       epoch 1
 * node A appends a batch      if the epoch is 1: stored
 * node A freezes, and is declared dead
 * node B opens the file       epoch 2
 * node A thaws, and appends   if the epoch is 1: nothing changes, and node A gets "not-owner"
 * ```
 *
 * A node that is not known to be gone keeps its bucket: its process holds a lock on a second file
 * as long as it lives.
 */

import { BATCHES_SCHEMA, GROUPS_SCHEMA, isIntact, SqliteBatches } from "./tables.ts";
import { type BucketFiles, type Database, processId } from "./files.ts";
import type { BucketName } from "../bucket_name.ts";
import type { BucketOpening } from "../storage.ts";
import { storageError } from "../storage_error.ts";
import { ALLOW_SHRINKING, ERASE_DELETED } from "../../../databases/sqlite/erasing.ts";
import { inTransaction } from "../../../databases/sqlite/connection.ts";

/** "Puls" in ASCII. Every SQLite application can mark its files with such a number. */
const APPLICATION_ID = 0x50756c73;
const VERSION = 1;

/** `epoch` counts the openings; `node` and `process` belong to the last one. */
const SCHEMA = `
PRAGMA application_id = ${APPLICATION_ID};
PRAGMA user_version = ${VERSION};
CREATE TABLE IF NOT EXISTS bucket (
  only INTEGER PRIMARY KEY CHECK (only = 1), epoch INTEGER NOT NULL, node TEXT NOT NULL,
  process INTEGER NOT NULL, flushes INTEGER NOT NULL
) STRICT;
INSERT OR IGNORE INTO bucket VALUES (1, 0, '', 0, 0);
${GROUPS_SCHEMA};
${BATCHES_SCHEMA};
`;

/** What each connection begins with. */
const SETTINGS = `
PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL; PRAGMA fullfsync = ON; ${ERASE_DELETED}`;

/** The last opening of a bucket. */
interface Holder {
  readonly epoch: number;
  readonly node: string;
  readonly process: number;
}

/** A bucket that this node has taken over. */
export interface ClaimedBucket {
  readonly batches: SqliteBatches;
  readonly epoch: number;
  /** The offset that the next record gets. */
  readonly end: number;
  /** The last owner, if it had no address and kept the lock until its end. */
  readonly endedOwner: string | undefined;
}

/**
 * Takes over a bucket, or changes nothing if that fails.
 *
 * Everything happens in one transaction, which is on the disk when this returns. If several nodes
 * try at the same time, the first one succeeds, and the others see that it has the bucket.
 *
 * The caller closes `files` after a failure, which releases a lock that was taken here. It also
 * tries again while SQLite reports that the file is busy.
 *
 * @throws {PulsingRuntimeError} kind `"storage-in-use"` or `"storage-corrupt"`.
 */
export function claimBucket(files: BucketFiles, opening: BucketOpening): ClaimedBucket {
  const { database } = files;
  if (checkFormat(files, opening) === "new") database.exec(ALLOW_SHRINKING);
  database.exec(SETTINGS);
  return inTransaction(database, () => {
    database.exec(SCHEMA);
    const holder = holderOf(database);
    const epoch = (holder?.epoch ?? 0) + 1;
    const wasFree = files.lock();
    if (!wasFree) seizeLock(files, opening, holder);
    const { nodeId } = opening;
    // An owner without an address notes its id in a file. If the lock is free and the id is still
    // there, that node has ended, and its workers and readers with it.
    const lone = files.readLoneOwner();
    const hasEnded = wasFree && lone !== "" && lone === holder?.node && lone !== nodeId;
    database.prepare("UPDATE bucket SET epoch = ?, node = ?, process = ?")
      .run(epoch, nodeId, processId);
    const batches = new SqliteBatches(database, epoch);
    const end = recoverEnd(files, batches, opening);
    return { batches, epoch, end, endedOwner: hasEnded ? lone : undefined };
  });
}

/**
 * Locks a bucket again whose files this node has closed for a while. It writes nothing, so a node
 * that has lost the bucket meanwhile does not disturb its owner.
 *
 * @param last The epoch and the end that the bucket had then.
 * @returns `undefined` if the bucket was opened, deleted or replaced since. The caller then closes
 * `files`, which releases the lock.
 */
export function reclaimBucket(
  files: BucketFiles,
  opening: BucketOpening,
  { epoch, end }: Pick<ClaimedBucket, "epoch" | "end">,
): SqliteBatches | undefined {
  const { database } = files;
  if (checkFormat(files, opening) === "new" || !files.lock()) return undefined;
  const holder = holderOf(database);
  if (holder?.epoch !== epoch || holder.node !== opening.nodeId) return undefined;
  database.exec(SETTINGS);
  const batches = new SqliteBatches(database, epoch);
  const last = batches.find(Number.MAX_SAFE_INTEGER);
  return (last === undefined ? batches.start : last.offset + last.count) === end
    ? batches
    : undefined;
}

/** The last opening of a bucket; `undefined` if there is none. */
function holderOf(database: Database): Holder | undefined {
  const query = "SELECT epoch, node, process FROM bucket";
  return database.prepare(query).get() as Holder | undefined; // the table is strict
}

/** Checks that the file is new, or one of this package. Other files are not changed. */
export function checkFormat(
  { path, database }: Pick<BucketFiles, "path" | "database">,
  opening: BucketName,
): "new" | "ours" {
  const numberOf = (query: string) => Object.values(database.prepare(query).get() ?? {})[0];
  if (numberOf("SELECT count(*) FROM sqlite_schema") === 0) return "new";
  const isOurs = numberOf("PRAGMA application_id") === APPLICATION_ID;
  if (isOurs && numberOf("PRAGMA user_version") === VERSION) return "ours";
  const what = isOurs ? "of another version of this package" : "no file of a queue";
  throw storageError("open", opening, {
    kind: "storage-failed",
    retryable: false,
    state: `"${path}" is ${what}, choose another "storagePath" or "storage"`,
  });
}

/** Takes over a lock that is held, if its node is gone or is this node itself. */
function seizeLock(files: BucketFiles, opening: BucketOpening, holder?: Holder): void {
  const { node = "", process } = holder ?? {};
  const mayTake = node === opening.nodeId || opening.isGone(node);
  if (mayTake && files.seizeLock()) return;
  throw storageError("open", opening, {
    kind: "storage-in-use",
    retryable: true,
    nodeId: node,
    state:
      `node "${node}", process ${process}, has "${files.path}" open, shut it down or join its ` +
      "cluster, for example with PULSING_ADDR=127.0.0.1:7700 for that process and " +
      "PULSING_SEEDS=127.0.0.1:7700 for this one",
  });
}

/**
 * Finds the end of the log, after a crash as well.
 *
 * A damaged batch at the end is deleted if it was never durable. It is an error if a durable batch
 * is damaged, or missing.
 */
function recoverEnd(files: BucketFiles, batches: SqliteBatches, opening: BucketOpening): number {
  // The mark, in a file of its own, is the offset below which all records have reached the disk.
  const durable = files.readMark();
  // `find` returns the last batch that begins at an offset or before it.
  let last = batches.find(Number.MAX_SAFE_INTEGER);
  while (last !== undefined && !isIntact(last) && last.offset >= durable) {
    opening.logger.warn("a batch that was not written to its end is cut off", {
      file: files.path,
      offset: last.offset,
    });
    batches.remove(last.offset);
    last = batches.find(Number.MAX_SAFE_INTEGER);
  }
  const end = last === undefined ? batches.start : last.offset + last.count;
  const first = last === undefined || isIntact(last) ? end : last.offset;
  if (first === end && end >= durable) return end;
  throw storageError("open", opening, {
    kind: "storage-corrupt",
    retryable: false,
    state: `"${files.path}" has lost records from offset ${first} on that were durable, ` +
      `restore it, or remove "${files.markPath}" to go on without them`,
  });
}
