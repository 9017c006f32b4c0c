/**
 * `keys`, `export` and `import`: checks their options at once, and loads the rest on first use.
 *
 * @module
 */

import {
  abortSignal,
  anything,
  boolean,
  callback,
  type Check,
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
import { prefixText } from "../key.ts";
import type {
  EntityManagement,
  ExportOptions,
  ImportOptions,
  KeysOptions,
} from "./entity_management.ts";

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
/** The check of the bytes of an export. */
export const BYTES: Check<Uint8Array | AsyncIterable<Uint8Array>> = check(
  "a stream of bytes or a Uint8Array",
  (one) => one instanceof Uint8Array || Symbol.asyncIterator in Object(one),
);

const code = new LateModule(() => import("./operations.ts"), "in simulations too");
const routers = new LateModule(() => import("../node_entities.ts"), "in simulations too");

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
        yield* (await operations(services, options.signal)).keys(prefixText(options.prefix));
      })();
    },
    export(options = {}) {
      checkOptions("export", options, EXPORT);
      const services = servicesOf(options.system);
      return streamOf(async function* (cancelled) {
        const signal = AbortSignal.any([cancelled, options.signal ?? cancelled]);
        yield* (await operations(services, signal)).export(prefixText(options.prefix), options);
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
