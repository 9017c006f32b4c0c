/** Reads of items that share a request. */

import assert from "node:assert/strict";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import type { StoredItem } from "../../lib/services/entity/storage/entity_storage.ts";
import { Endpoint } from "./endpoint.ts";
import { PostgresProcess } from "./server.ts";
import { record, serverTest as test, type Storage, Storages } from "./storages.ts";

const collection = "ab".repeat(16);
const MIB = 2 ** 20;

/** Stores a list whose items have these sizes, and returns them. */
async function storeList(storage: Storage, key: string, sizes: number[]): Promise<StoredItem[]> {
  const items = sizes.map((size, index) => ({
    key: index,
    bytes: new Uint8Array(size).fill(index + Number(key)),
  }));
  const changes = items.map((item) => ({ kind: "put", collection, ...item } as const));
  await storage.commit(key, { ...record(), changes }, 0);
  return items;
}

function readList(storage: Storage, key: string): Promise<StoredItem[]> {
  const query = { kind: "list", collection, from: 0, to: 10_000 } as const;
  return Array.fromAsync(storage.readItems(key, query, 0));
}

test("postgres: reads of items share a request, and each gets its own items and revision", async () => {
  await using server = await PostgresProcess.start();
  await using endpoint = await Endpoint.to(server);
  await using storages = new Storages();
  const storage = await storages.open({ url: endpoint.url });
  const keys = Array.from({ length: 30 }, (_, key) => `${key}`);
  const lists = await Promise.all(keys.map((key) => storeList(storage, key, Array(+key).fill(9))));
  const stored = await Promise.all(keys.map((key) => storage.revision(key)));
  const revisions: number[] = [];
  endpoint.requests.length = 0;
  const found = await Promise.all([...keys, "missing"].map((key, index) => {
    const query = { kind: "list", collection, from: 0, to: 100 } as const;
    return Array.fromAsync(storage.readItems(key, query, 0, (revision) => {
      revisions[index] = revision;
    }));
  }));
  assert.deepEqual(found, [...lists, []]);
  assert.deepEqual(revisions, [...stored, 0]);
  assert.equal(endpoint.requests.filter((request) => request.includes(collection)).length, 1);
});

test("postgres: a shared answer has at most 4 MiB, and small reads do not wait for large ones", async () => {
  await using server = await PostgresProcess.start();
  await using storages = new Storages();
  const storage = await storages.open({ url: server.url });
  const share = 4 * MIB / 16;
  const sizes = [
    [5 * MIB, 1],
    Array(1_100).fill(1),
    [share - 41, 1], // with its key and its row, the first item fills the share exactly
    ...Array(12).fill(Array(6).fill(100_000)),
    [1, 2, 3],
  ];
  const lists = await Promise.all(sizes.map((list, key) => storeList(storage, `${key}`, list)));
  const pages = sizes.map(() => 0);
  let sharedBytes = 0;
  const found = await Promise.all(sizes.map(async (_, key) => {
    const query = { kind: "list", collection, from: 0, to: 10_000 } as const;
    const items = [];
    for await (const item of storage.readItems(`${key}`, query, 0, () => pages[key]!++)) {
      if (pages[key] === 1) sharedBytes += item.bytes.length;
      items.push(item);
    }
    return items;
  }));
  assert.deepEqual(found, lists);
  assert.ok(sharedBytes <= 4 * MIB, `${sharedBytes} bytes`);
  assert.deepEqual(pages, [3, 3, 2, ...Array(12).fill(2), 1]);
});

test("postgres: a damaged item fails only the read of its own key", async () => {
  await using server = await PostgresProcess.start();
  await using storages = new Storages();
  const storage = await storages.open({ url: server.url });
  await server.sql("ALTER TABLE pulsing.entity_items ALTER bytes SET STORAGE EXTERNAL");
  await storeList(storage, "0", [50_000]);
  const sound = await storeList(storage, "1", [5]);
  const [toast] = await server.sql(
    "SELECT pg_relation_filepath(reltoastrelid) AS path FROM pg_class WHERE relname = 'entity_items'",
  );
  await server.stop();
  await writeFile(join(server.data, String(toast!["path"])), "x".repeat(8_192), { flag: "r+" });
  await server.restart();
  const [, found] = await Promise.all([
    assert.rejects(readList(storage, "0"), { kind: "storage-corrupt" }),
    readList(storage, "1"),
  ]);
  assert.deepEqual(found, sound);
});
