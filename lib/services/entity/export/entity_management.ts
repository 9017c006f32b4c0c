/**
 * The public contract of the methods `keys`, `export` and `import` of an entity class, which list,
 * copy out and restore its stored entities, with their options and results.
 *
 * @module
 */

import type { EntityKey } from "../../../actors/actor/entity_context.ts";
import type { ActorSystem } from "../../../actors/system/actor_system.ts";

/**
 * Options of `keys`.
 *
 * @category Entities
 */
export interface KeysOptions {
  /**
   * Only the string keys that begin with this text, or the array keys that begin with these parts.
   */
  readonly prefix?: string | readonly string[];
  /** Aborts the operation, which then fails with the signal's reason. */
  readonly signal?: AbortSignal;
  /** The system that sends the calls, as for `at`. */
  readonly system?: ActorSystem;
}

/**
 * How far an export or an import has come.
 *
 * @category Entities
 */
export interface TransferProgress {
  /** The entities that are finished. */
  readonly entities: number;
  /** The bytes that were written or read. */
  readonly bytes: number;
}

/**
 * Options of `export`.
 *
 * @category Entities
 */
export interface ExportOptions extends KeysOptions {
  /** Called after each batch, also within a large entity. */
  readonly onProgress?: (progress: TransferProgress) => void;
}

/**
 * Options of `import`.
 *
 * @category Entities
 */
export interface ImportOptions extends Omit<ExportOptions, "prefix"> {
  /**
   * Whether a key that exists is replaced, with its collections and timers.
   *
   * @default false: it is skipped
   */
  readonly replace?: boolean;
  /**
   * The name of the class that was exported. An export of any other class is refused.
   *
   * @default the name of this class
   */
  readonly from?: string;
}

/**
 * What an import has done.
 *
 * @category Entities
 */
export interface ImportResult {
  /** The entities that were written. */
  readonly stored: number;
  /** The entities that were skipped because their keys existed. */
  readonly skipped: number;
}

/**
 * Lists, backs up and restores the entities of a class, from any node. No entity wakes.
 *
 * The methods survive changes of hosts, and also work through `entity("Name")`. Neither an export
 * nor an import holds a whole entity in memory.
 *
 * @category Entities
 */
export interface EntityManagement {
  /**
   * Lists the stored keys, in the order of their JSON. Keys added or deleted meanwhile may be
   * missing.
   */
  keys(options?: KeysOptions): AsyncIterable<EntityKey>;
  /**
   * Streams states, collections and timers while the cluster runs. Each entity is a consistent
   * snapshot.
   *
   * The writes of a key wait while it is copied. If the stream is not read for 30 s, the writes
   * resume and that entity is copied again.
   */
  export(options?: ExportOptions): ReadableStream<Uint8Array>;
  /**
   * Stores the entities of an export, which may come from any backend.
   *
   * After a failure, the entities that were complete stay stored. No entity is stored in part.
   *
   * @param bytes A stream is cancelled if the import fails.
   * @throws {PulsingRuntimeError} Kind `"storage-corrupt"`: the bytes are cut off or damaged. Kind
   * `"not-decodable"`: they are not an export, or one of another class or of a later format.
   */
  readonly import: (
    bytes: ReadableStream<Uint8Array> | AsyncIterable<Uint8Array> | Uint8Array,
    options?: ImportOptions,
  ) => Promise<ImportResult>;
}
