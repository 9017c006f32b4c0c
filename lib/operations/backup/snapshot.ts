/**
 * The contract of a snapshot, through which a backup reads a whole storage without changing it.
 * Each backend has its own implementation.
 *
 * A snapshot repairs nothing. On SQLite and PostgreSQL it is the state after a crash, from which
 * entities, runs and queues recover by themselves.
 *
 * @module
 */

import type { EntityPart } from "../../services/entity/export/transfer.ts";
import type { BucketName } from "../../services/queue/bucket_name.ts";
import type { BucketPart, RequestRow } from "./backup_format.ts";

/** The size at which a page of a snapshot is full. Its last row may exceed it. */
export const PAGE_BYTES = 131_072;
/** The most rows in one page. Reading a page blocks the event loop, for a few milliseconds. */
export const PAGE_ROWS = 256;

/**
 * A view of a whole storage. Its methods are called one at a time, and at most once for each name.
 */
export interface Snapshot extends AsyncDisposable {
  readonly isOneMoment: boolean;
  /** Whether other processes may have classes of this storage open. */
  readonly mayBeInUse: boolean;
  /** The classes of the app, without the record of the holds. */
  readonly classes: readonly string[];
  /** The buckets that have any commits, without the logs of their jobs. */
  readonly buckets: readonly BucketName[];
  /** The folders or streams of queues whose names are not stored; see `nameKeyOf`. */
  readonly unnamedQueues: readonly string[];
  /** The `id` of a class's storage, by which a backup detects classes that are stored elsewhere. */
  storageId(name: string): string | undefined;
  /**
   * The size of a class or a bucket. Only SQLite has this: a file's write-ahead log grows until the
   * file has been read, so small files go first.
   */
  bytesOf?(name: string | BucketName): number;
  /** The entities of a class in pages, which may end within an entity. */
  entities(name: string): AsyncIterable<readonly EntityPart[]>;
  bucket(name: BucketName): AsyncIterable<BucketPart>;
  requests?(): AsyncIterable<readonly RequestRow[]>;
}
