/** Opens the storage of the class "Cart" on NATS servers for a test. */

import assert from "node:assert/strict";
import { openNatsStorage } from "../../../lib/services/entity/storage/nats/storage.ts";
import type {
  EntityRecord,
  EntityStorage,
  ItemChange,
} from "../../../lib/services/entity/storage/entity_storage.ts";
import type { NatsClient } from "../../../lib/databases/nats/client.ts";
import { silentLogger, systemClock, systemRandom } from "../../../mod.ts";
import { SLOW_DIAL, test as testWithServer } from "../../nats/buckets.ts";
import type { NatsProcess } from "../../nats/nats_server.ts";

type Options = Readonly<Record<string, unknown>>;

export type Storage = Required<Omit<EntityStorage, "place">>;

export const RECORDS = "KV_pulsing_entities_Cart";
export const ITEMS = "pulsing_entities_Cart_items";
export const LIST: string = "1".repeat(32);
export const MAP: string = "2".repeat(32);

/** What one test has opened. */
export class Storages implements AsyncDisposable {
  /** Each message with its fields. */
  readonly warnings: string[] = [];
  readonly #options: Options;
  readonly #opened: EntityStorage[] = [];

  constructor(options: Options) {
    this.#options = { ...SLOW_DIAL, reconnectTimeWait: 20, ...options };
  }

  readonly open = async (options: Options = {}, name: string = "Cart"): Promise<Storage> => {
    const storage = await openNatsStorage({
      name,
      nodeId: "",
      storagePath: undefined,
      backendOptions: { ...this.#options, ...options },
      clock: systemClock,
      random: systemRandom,
      logger: { ...silentLogger, warn: (...said) => this.warnings.push(JSON.stringify(said)) },
    });
    this.#opened.push(storage);
    return storage as Storage; // it has all methods
  };

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#opened.map((storage) => storage.close()));
  }
}

/** A test with a server of its own, and an administrator's connection to it. */
export function test(
  name: string,
  body: (storages: Storages, admin: NatsClient, server: NatsProcess) => Promise<void>,
  config = "",
): void {
  testWithServer(`entities on NATS: ${name}`, async ({ connect }, server) => {
    await using storages = new Storages({ servers: server.address, requestTimeoutMs: 30_000 });
    await body(storages, await connect(), server);
  }, config);
}

export function recordOf(length: number, dueAt?: number): EntityRecord {
  return { bytes: new Uint8Array(length).fill(1), dueAt };
}

/** An item whose bytes all have one value. */
export function put(key: number | string, value: number, length: number = 1): ItemChange {
  const collection = typeof key === "number" ? LIST : MAP;
  return { kind: "put", collection, key, bytes: new Uint8Array(length).fill(value) };
}

export function remove(key: string): ItemChange {
  return { kind: "delete", collection: MAP, key };
}

/** Commits to the key "a", after its current record. */
export async function commit(storage: Storage, ...changes: ItemChange[]): Promise<number> {
  const revision = await storage.commit(
    "a",
    { ...recordOf(1), changes },
    await storage.revision("a"),
  );
  assert.ok(revision);
  return revision;
}

/** The first indexes of the list and the whole map of the key "a", as "key:value". */
export async function itemsOf(storage: Storage, to: number = 4): Promise<string> {
  const revision = await storage.revision("a");
  const map = {
    kind: "map",
    collection: MAP,
    prefix: "",
    after: undefined,
    limit: Infinity,
  } as const;
  const items = [
    ...await Array.fromAsync(
      storage.readItems("a", { kind: "list", collection: LIST, from: 0, to }, revision),
    ),
    ...await Array.fromAsync(storage.readItems("a", map, revision)),
  ];
  return items.map(({ key, bytes }) => `${key}:${bytes[0]}`).join(" ");
}

export function dueKeys(storage: Storage): Promise<string[]> {
  return Array.fromAsync(storage.due(Infinity), ({ key }) => key);
}
