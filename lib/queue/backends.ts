/**
 * The backends of queues, by name.
 *
 * @module
 */

import { loadOutsideCalls } from "../world/async_scope.ts";
import type { QueueDefinition } from "./definition.ts";
import { openMemoryBucket } from "./memory_storage.ts";
import type { Backend } from "./storage.ts";

const loadSqlite = () => loadOutsideCalls(() => import("./sqlite/storage.ts"));

/**
 * The backends of this library. Those that need a database are loaded when they are first used.
 *
 * The NATS packages are downloaded even by programs that never load them: 0.3 MB, as measured by
 * `deno task bench start`. Deno fetches every import that it can see, and JSR lists every such
 * package as a dependency. An import hidden from them would fail offline, in compiled programs, and
 * wherever the user has not installed NATS. The same goes for certificates (0.4 MB) and `ws`.
 */
const builtIn: ReadonlyMap<string, () => Backend | Promise<Backend>> = new Map<
  string,
  () => Backend | Promise<Backend>
>([
  ["memory", () => openMemoryBucket],
  ["sqlite", async () => (await loadSqlite()).openSqliteBucket],
  ["nats", async () => (await loadOutsideCalls(() => import("./nats/storage.ts"))).openNatsBucket],
]);

const registered = new Map<string, Backend>();

/**
 * Registers a backend of your own in this process. Every node that may own a bucket needs it.
 *
 * A name can be registered again, also that of a built-in backend. The new backend is used for
 * buckets that are opened from then on.
 *
 * @param name The name that `queue.write` takes as `backend`.
 * @param backend Opens a bucket.
 * @throws {TypeError} The name is empty, or the backend is not a function or is a class.
 *
 * @example Keep records in a list
 * ```ts
 * import * as pul from "@pulsing/core";
 * import assert from "node:assert/strict";
 *
 * pul.registerBackend("list", () => {
 *   const batches: pul.StoredBatch[] = [];
 *   const groups = new Map<string, number>();
 *   let end = 0;
 *   return {
 *     get end() {
 *       return end;
 *     },
 *     append({ count, bytes }) {
 *       batches.push({ offset: end, count, bytes });
 *       end += count;
 *     },
 *     read: (offset) => batches.filter((batch) => batch.offset + batch.count > offset),
 *     flush() {},
 *     commit: (group, offset) => void groups.set(group, offset),
 *     committed: (group) => groups.get(group) ?? 0,
 *     close() {},
 *   };
 * });
 * await using system = await pul.actorSystem();
 * await using writer = await system.queue.write("q", { backend: "list" });
 * await writer.put({ id: 1 });
 * await using reader = await system.queue.read("q");
 * assert.deepEqual(await reader.get(), [{ id: 1 }]);
 * ```
 */
export function registerBackend(name: string, backend: Backend): void {
  if (typeof name !== "string" || name === "") {
    throw new TypeError(`Cannot register backend "${String(name)}": expected a name`);
  }
  if (typeof backend !== "function") {
    throw new TypeError(
      `Cannot register backend "${name}": it must be a function that opens a bucket`,
    );
  }
  if (Object.getOwnPropertyDescriptor(backend, "prototype")?.writable === false) {
    throw new TypeError(
      `Cannot register backend "${name}": it must be a function that opens a bucket, not a class, ` +
        `pass (opening) => new ${backend.name}(opening)`,
    );
  }
  registered.set(name, backend);
}

/** The names of all backends that this process knows. */
export function listBackends(): string[] {
  return [...new Set([...builtIn.keys(), ...registered.keys()])];
}

/**
 * Finds a backend.
 *
 * @throws {TypeError} No backend of this process has the name.
 */
export async function backendNamed(name: string): Promise<Backend> {
  const backend = registered.get(name) ?? await builtIn.get(name)?.();
  if (backend !== undefined) return backend;
  const known = listBackends().join(", ");
  throw new TypeError(
    `Cannot open queue with backend "${name}": Unknown backend, known are ${known}; call ` +
      "registerBackend on every node",
  );
}

/** Makes the folder of a queue in files absolute: each node may run in a different folder. */
export async function withStorageFolder(requested: QueueDefinition): Promise<QueueDefinition> {
  if (requested.backend !== "sqlite") return requested;
  const { folderOf } = await loadSqlite();
  const storagePath = folderOf(requested.storagePath);
  return {
    ...requested,
    storagePath,
    ...(requested.storagePath === undefined && { isAnyPath: true }),
  };
}
