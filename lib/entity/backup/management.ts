/**
 * `keys`, `export` and `import`: checks their options at once, and loads the rest on first use.
 *
 * @module
 */

import type { EntityKey } from "../../actor/entity_context.ts";
import {
  abortSignal,
  anything,
  boolean,
  callback,
  check,
  checkArgument,
  checkOptions,
  isText,
  nonEmptyText,
  type OptionTable,
} from "../../options.ts";
import type { ActorSystem } from "../../system/actor_system.ts";
import type { ServiceHost } from "../../system/services/service_host.ts";
import { LateModule } from "../../world/late_module.ts";

/**
 * Options of `keys`.
 *
 * @category Entities
 */
export interface KeysOptions {
  /** Only the string keys that begin with this text, or the array keys that begin with these parts. */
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

const SHARED = { signal: abortSignal, system: anything };
const KEYS = {
  ...SHARED,
  prefix: check(
    "a text or a list of texts",
    (one) => isText(one) || (Array.isArray(one) && one.every(isText)),
  ),
} satisfies OptionTable<KeysOptions>;
const EXPORT = { ...KEYS, onProgress: callback } satisfies OptionTable<ExportOptions>;
const IMPORT = {
  ...SHARED,
  onProgress: callback,
  replace: boolean,
  from: nonEmptyText,
} satisfies OptionTable<ImportOptions>;
const BYTES = check<Uint8Array | AsyncIterable<Uint8Array>>(
  "a stream of bytes or a Uint8Array",
  (one) => one instanceof Uint8Array || Symbol.asyncIterator in Object(one),
);

const code = new LateModule(() => import("./operations.ts"));
const routers = new LateModule(() => import("../node_entities.ts"));

/**
 * Builds `keys`, `export` and `import` for the class of this name.
 *
 * @param servicesOf Finds the calling node, given the option `system`.
 */
export function managementOf(
  name: string,
  servicesOf: (system: ActorSystem | undefined) => ServiceHost,
): EntityManagement {
  const operations = async (services: ServiceHost, signal: AbortSignal | undefined) => {
    const { Operations } = await code.load();
    const { routerOf } = await routers.load();
    return new Operations(routerOf(services, name).owners, signal);
  };
  return {
    keys(options = {}) {
      checkOptions("keys", options, KEYS);
      const services = servicesOf(options.system);
      return (async function* () {
        yield* (await operations(services, options.signal)).keys(prefixText(options));
      })();
    },
    export(options = {}) {
      checkOptions("export", options, EXPORT);
      const services = servicesOf(options.system);
      return streamOf(async function* (cancelled) {
        const signal = AbortSignal.any([cancelled, options.signal ?? cancelled]);
        yield* (await operations(services, signal)).export(prefixText(options), options);
      });
    },
    import: async (bytes, options = {}) => {
      checkOptions("import", options, IMPORT);
      const source = checkArgument("bytes", bytes, BYTES);
      const loaded = await operations(servicesOf(options.system), options.signal);
      return await loaded.importFrom(source, options);
    },
  };
}

/**
 * Returns a prefix as JSON without its last character. An array keeps the quote that ends its last
 * part.
 */
function prefixText({ prefix }: KeysOptions): string {
  return prefix === undefined ? "" : JSON.stringify(prefix).slice(0, -1);
}

/** Makes a stream that does not prefetch, so that an unread export holds back no writes. */
function streamOf(
  produce: (cancelled: AbortSignal) => AsyncGenerator<Uint8Array, void>,
): ReadableStream<Uint8Array> {
  const cancelled = new AbortController();
  const chunks = produce(cancelled.signal);
  return new ReadableStream({
    async pull(controller) {
      const step = await chunks.next();
      if (step.done) controller.close();
      else controller.enqueue(step.value);
    },
    async cancel(reason) {
      cancelled.abort(reason);
      await chunks.return();
    },
  }, { highWaterMark: 0 });
}
