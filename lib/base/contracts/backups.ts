/** The options and results of `system.backup` and `system.restore`. */

/**
 * Data that a backup lacks, or that a restore could not store.
 *
 * @category Systems
 */
export interface LeftOut {
  /**
   * A class of entities or runs, a queue, or the waiting requests of PostgreSQL's SQL functions.
   */
  readonly kind: "class" | "queue" | "requests";
  /** The name of the class or queue. For requests, that of their workflow or queue. */
  readonly name: string;
  /** Why it is left out. */
  readonly reason: string;
}

/**
 * What a backup has, as far as it was written or read.
 *
 * @category Systems
 */
export interface BackupSummary {
  /** When the backup began, in milliseconds since 1970. */
  readonly createdAt: number;
  /**
   * Whether it is the state of one moment, as on SQLite and PostgreSQL. Otherwise each entity and
   * each bucket of a queue has its own moment.
   */
  readonly isOneMoment: boolean;
  /** What it lacks, such as a class with its own `backend`. */
  readonly leftOut: readonly LeftOut[];
  /** The entities, runs and chats. */
  readonly entities: number;
  /** The records and jobs of queues. */
  readonly records: number;
  /** The bytes of the file. */
  readonly bytes: number;
}

/**
 * Options of `system.backup` and `system.restore`.
 *
 * @category Systems
 */
export interface BackupOptions {
  /** Called after each batch. The last call has the totals. */
  readonly onProgress?: (summary: BackupSummary) => void;
  /** Aborts the operation, which then fails with the signal's reason. */
  readonly signal?: AbortSignal;
}

/**
 * The bytes of a backup, as `system.restore` takes them.
 *
 * @category Systems
 */
export type BackupBytes = ReadableStream<Uint8Array> | AsyncIterable<Uint8Array> | Uint8Array;
