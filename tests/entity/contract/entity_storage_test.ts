import assert from "node:assert/strict";
import { backendOf } from "../../../lib/services/entity/storage/backends.ts";
import { MemoryStorage } from "../../../lib/services/entity/storage/memory_storage.ts";
import { entityStorageChecks } from "../../../lib/testing/entity_storage_checks.ts";
import {
  type EntityOpening,
  type EntityRecord,
  silentLogger,
  systemClock,
  systemRandom,
} from "../../../mod.ts";
import { skip, test } from "../../harness.ts";
import { NatsProcess, whyNoNats } from "../../nats/nats_server.ts";
import { PostgresProcess, whyNoPostgres } from "../../postgres/server.ts";
import { temporaryFolder } from "../../tools/temporary_folder.ts";

const NODE = { nodeId: "", clock: systemClock, random: systemRandom, logger: silentLogger };

async function checkAll(
  name: "sqlite" | "nats" | "postgres",
  place: Partial<EntityOpening>,
): Promise<void> {
  const backend = await backendOf(name);
  for (const [index, [title, check]] of Object.entries(entityStorageChecks).entries()) {
    const opening = {
      ...NODE,
      name: `C${index}`,
      storagePath: undefined,
      backendOptions: {},
      ...place,
    };
    const [one, other] = [await backend(opening), await backend(opening)];
    try {
      await check(one, other);
    } catch (cause) {
      throw new Error(title, { cause });
    } finally {
      await Promise.all([one.close(), other.close()]);
    }
  }
}

test("entity storage in memory keeps the contract", async () => {
  for (const check of Object.values(entityStorageChecks)) {
    const storage = new MemoryStorage();
    await check(storage, storage);
  }
});

test("the checks of entity storages find a write without a fence, and bytes that were cut", async () => {
  class Unfenced extends MemoryStorage {
    override store(key: string, record: EntityRecord) {
      return super.store(key, record, this.revision(key));
    }
  }
  class Short extends MemoryStorage {
    override store(key: string, { bytes, dueAt }: EntityRecord, expected: number) {
      return super.store(key, { bytes: bytes.slice(0, 65_535), dueAt }, expected);
    }
  }
  const check = (word: string, storage: MemoryStorage) =>
    Object.entries(entityStorageChecks).find(([name]) => name.includes(word))![1](storage, storage);
  await assert.rejects(check("replaced", new Unfenced()), /an outdated write/);
  await assert.rejects(check("concurrent", new Unfenced()), /expected "1", got "4"/);
  await assert.rejects(check("higher", new Short()), /254,255,0,.*got "….*,254"$/);
});

test("entity storage on sqlite keeps the contract", async () => {
  await using folder = await temporaryFolder();
  await checkAll("sqlite", { storagePath: folder.path });
});

if (whyNoNats !== undefined) skip("entity storage on NATS", whyNoNats);
else {
  test("entity storage on NATS keeps the contract", async () => {
    await using server = await NatsProcess.start();
    await checkAll("nats", { backendOptions: { servers: server.address } });
  }, { tier: "slow" });
}

if (whyNoPostgres !== undefined) skip("entity storage on PostgreSQL", whyNoPostgres);
else {
  test("entity storage on PostgreSQL keeps the contract", async () => {
    await using server = await PostgresProcess.start();
    await checkAll("postgres", { backendOptions: { url: server.url } });
  }, { tier: "slow" });
}
