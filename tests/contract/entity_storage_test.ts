import { backendOf } from "../../lib/entity/backends.ts";
import { MemoryStorage } from "../../lib/entity/memory_storage.ts";
import { entityStorageChecks } from "../../lib/testing/entity_storage_checks.ts";
import { type EntityOpening, silentLogger, systemClock, systemRandom } from "../../mod.ts";
import { skip, test } from "../harness.ts";
import { NatsProcess, whyNoNats } from "../nats_server.ts";
import { temporaryFolder } from "../temporary_folder.ts";

const NODE = { nodeId: "", clock: systemClock, random: systemRandom, logger: silentLogger };

async function checkAll(name: "sqlite" | "nats", place: Partial<EntityOpening>): Promise<void> {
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

test("entity storage on sqlite keeps the contract", async () => {
  await using folder = await temporaryFolder();
  await checkAll("sqlite", { storagePath: folder.path });
});

if (whyNoNats !== undefined) skip("entity storage on NATS", whyNoNats);
else {
  test("entity storage on NATS keeps the contract", async () => {
    await using server = await NatsProcess.start();
    await checkAll("nats", { backendOptions: { servers: server.address } });
  });
}
