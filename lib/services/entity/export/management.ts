/**
 * Creates the methods `keys`, `export` and `import` of an entity class. They check their options at
 * once, and load their implementation, `operations.ts`, on first use.
 *
 * @module
 */

import {
  abortSignal,
  anything,
  boolean,
  byteSource,
  callback,
  check,
  checkArgument,
  checkOptions,
  isText,
  nonEmptyText,
  type OptionTable,
} from "../../../base/options.ts";
import type { ActorSystem } from "../../../actors/system/actor_system.ts";
import type { ServiceHost } from "../../../actors/system/services/service_host.ts";
import { streamOf } from "../../../base/platform/byte_stream.ts";
import { LateModule } from "../../../base/platform/late_module.ts";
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
      const source = checkArgument("bytes", bytes, byteSource);
      const loaded = await operations(servicesOf(options.system), options.signal);
      return await loaded.importFrom(source, options);
    },
  };
}
