/**
 * Queues and topics of a system, loaded when they are first used.
 *
 * Most programs use neither, and loading them would take a fifth of the time of a start. `mod.ts`
 * says how to load them: they are built on the system, so this folder must not import them.
 *
 * @module
 */

import { PulsingRuntimeError } from "../../../base/errors.ts";
import type { HoldRecord } from "../../../base/contracts/holds.ts";
import type { StorageOptions } from "../../../base/contracts/storage_options.ts";
import type { Queues } from "../../../base/contracts/queues.ts";
import type { Topics } from "../../../base/contracts/topics.ts";
import { machineOf } from "../../../base/platform/clock.ts";
import type { ServiceHost } from "./service_host.ts";

/** A service that is loaded once, for all systems. */
interface LazyService<S> {
  readonly load: () => Promise<(host: ServiceHost) => S>;
  /** Gives a system its instance of the service; absent until the service is loaded. */
  make?: (host: ServiceHost) => S;
}

interface LazyServices {
  readonly queue: LazyService<Queues>;
  readonly topic: LazyService<Topics>;
}

type HoldRecordLoader = (host: ServiceHost, storage: StorageOptions) => Promise<HoldRecord>;

let services: LazyServices | undefined;
let holdRecordLoader: HoldRecordLoader | undefined;

/** Sets how to reach the stored holds, which are a record of entities; called once by `mod.ts`. */
export function setHoldRecordLoader(load: HoldRecordLoader): void {
  holdRecordLoader = load;
}

/** The record of the holds in a storage. It opens nothing before its first use. */
export async function loadHoldRecord(
  host: ServiceHost,
  storage: StorageOptions,
): Promise<HoldRecord> {
  if (holdRecordLoader !== undefined) return await holdRecordLoader(host, storage);
  throw new PulsingRuntimeError('Cannot read the holds: import "@pulsing/core" first', {
    kind: "unsupported",
  });
}

/** Sets how to load the services; called once by `mod.ts`. */
export function setServiceLoaders(
  loadQueues: LazyService<Queues>["load"],
  loadTopics: LazyService<Topics>["load"],
): void {
  services = { queue: { load: loadQueues }, topic: { load: loadTopics } };
}

/**
 * Loads all services, which also registers their actor classes for other nodes to spawn here.
 *
 * A simulation does this before it begins, because loading takes real time.
 */
export async function loadServices(): Promise<void> {
  if (services !== undefined) await Promise.all([loaded(services.queue), loaded(services.topic)]);
}

/** The queues of a system; the first call loads them. */
export function lazyQueues(host: () => ServiceHost): Queues {
  const queues = async () => await serviceOf(host(), "queue", services?.queue);
  return {
    write: async (name, options) => await (await queues()).write(name, options),
    read: async (name, options) => await (await queues()).read(name, options),
    work: async (name, handler, options) => await (await queues()).work(name, handler, options),
    deadLetters: async (name, options) => await (await queues()).deadLetters(name, options),
    list: async () => await (await queues()).list(),
    stats: async (name, options) => await (await queues()).stats(name, options),
    remove: async (name, options) => await (await queues()).remove(name, options),
    removeGroup: async (...args) => await (await queues()).removeGroup(...args),
  };
}

/** The topics of a system; the first `write` or `read` loads them. */
export function lazyTopics(host: () => ServiceHost): Topics {
  const topics = async () => await serviceOf(host(), "topic", services?.topic);
  return {
    write: async (name, options) => await (await topics()).write(name, options),
    read: async (name, options) => await (await topics()).read(name, options),
  };
}

async function serviceOf<S extends object>(
  host: ServiceHost,
  kind: "queue" | "topic",
  service: LazyService<S> | undefined,
): Promise<S> {
  if (service !== undefined) {
    const made = (await loaded(service))(host);
    return machineOf(host.clock)?.adoptService(kind, made) ?? made;
  }
  throw new PulsingRuntimeError(
    'Cannot open a queue or topic of a system: import "@pulsing/core" first',
    { kind: "unsupported" },
  );
}

async function loaded<S>(service: LazyService<S>): Promise<(host: ServiceHost) => S> {
  service.make ??= await service.load();
  return service.make;
}
