/**
 * The contract between entities and the place where their state is kept.
 *
 * A storage is a map from keys to bytes with compare-and-set. That one operation keeps a single
 * writer for each key, so a storage needs no locks, leases or clocks. `entityStorageChecks` of
 * `@pulsing/core/testing` tests an implementation.
 *
 * @module
 */

import type { NodeId } from "../address.ts";
import type { Clock } from "../world/clock.ts";
import type { Logger } from "../world/logger.ts";
import type { Random } from "../world/random.ts";

/**
 * What is stored for one key.
 *
 * @category Storage backends
 */
export interface EntityRecord {
  /** The state and the timers. Neither the runtime nor the storage may change these bytes. */
  readonly bytes: Uint8Array;
  /** When the earliest timer is due, in whole milliseconds since 1970; `undefined` without one. */
  readonly dueAt: number | undefined;
}

/**
 * A record as it is read.
 *
 * @category Storage backends
 */
export interface StoredEntity {
  /** Greater than 0, and greater than all earlier revisions of the key. */
  readonly revision: number;
  /** The bytes of the record. */
  readonly bytes: Uint8Array;
}

/**
 * A key that has a timer.
 *
 * @category Storage backends
 */
export interface DueEntity {
  /** The key, as `store` got it. */
  readonly key: string;
  /** The `dueAt` of its record. */
  readonly dueAt: number;
}

/**
 * The records of one class, as one node reaches them. All nodes must see the same records.
 *
 * A key is well-formed text of at most 1 024 bytes in UTF-8. Calls may overlap. Each must end within
 * a bounded time, because the entity waits for it. An error reaches the entity's caller: a
 * `PulsingError` as it is, any other as the cause of a `"storage-failed"`.
 *
 * @category Storage backends
 */
export interface EntityStorage {
  /** The same on all nodes that share the records. A node with another id gets no keys. */
  readonly id?: string;
  /** Reads a record. It must show every `store` that has finished before, on any node. */
  load(key: string): StoredEntity | undefined | Promise<StoredEntity | undefined>;
  /** A cheaper `load` that returns only the revision, or 0. It runs before most calls. */
  revision?(key: string): number | Promise<number>;
  /**
   * Atomically replaces a record if it still has a revision. Finishes when that is durable.
   *
   * @param expected The revision to replace; 0 if the key must have no record.
   * @returns The new revision; `undefined` if the key has another one than `expected`.
   * @throws If the write has failed, or its outcome is unknown.
   */
  store(
    key: string,
    record: EntityRecord,
    expected: number,
  ): number | undefined | Promise<number | undefined>;
  /**
   * Lists the keys whose `dueAt` is at most `until`, the earliest first.
   *
   * Each node asks once a second, and may leave the loop early. The list may lag behind the records.
   */
  due(until: number): Iterable<DueEntity> | AsyncIterable<DueEntity>;
  /** The number of records, for monitoring. */
  count(): number | Promise<number>;
  /** Releases files and connections. The records stay. */
  close(): void | Promise<void>;
}

/**
 * What a backend gets to open a storage.
 *
 * @category Storage backends
 */
export interface EntityOpening {
  /** The name of the class. Each class has records of its own. */
  readonly name: string;
  /** The option of this name. */
  readonly storagePath: string | undefined;
  /** The option of this name. */
  readonly backendOptions: Readonly<Record<string, unknown>>;
  /** The node that opens the storage. */
  readonly nodeId: NodeId;
  /** The clock of the node. */
  readonly clock: Clock;
  /** The random numbers of the node. */
  readonly random: Random;
  /** The logger of the node. */
  readonly logger: Logger;
}

/**
 * Opens the storage of a class on one node. After a failure it is called again, with backoff.
 *
 * @category Storage backends
 */
export type EntityBackend = (opening: EntityOpening) => EntityStorage | Promise<EntityStorage>;
