import { openSqliteBucket } from "../../../lib/services/queue/sqlite/storage.ts";
import { temporaryFolder } from "../../tools/temporary_folder.ts";
import { bucketStorageContract, type StoragePlace } from "./bucket_storage_contract.ts";
import { storageUpkeepContract } from "./storage_upkeep_contract.ts";

async function place(durability: "flush" | "always" = "flush"): Promise<StoragePlace> {
  const folder = await temporaryFolder();
  return {
    backend: openSqliteBucket,
    opening: { storagePath: folder.path, durability },
    [Symbol.asyncDispose]: () => folder[Symbol.asyncDispose](),
  };
}

for (const durability of ["flush", "always"] as const) {
  bucketStorageContract(`sqlite, durable at ${durability}`, () => place(durability));
}
storageUpkeepContract("sqlite", place);
