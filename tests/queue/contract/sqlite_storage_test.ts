import { openSqliteBucket } from "../../../lib/services/queue/sqlite/storage.ts";
import { temporaryFolder } from "../../tools/temporary_folder.ts";
import { bucketStorageContract, type StoragePlace } from "./bucket_storage_contract.ts";
import { storageUpkeepContract } from "./storage_upkeep_contract.ts";

async function place(): Promise<StoragePlace> {
  const folder = await temporaryFolder();
  return {
    backend: openSqliteBucket,
    opening: { storagePath: folder.path },
    [Symbol.asyncDispose]: () => folder[Symbol.asyncDispose](),
  };
}

bucketStorageContract("sqlite", place);
storageUpkeepContract("sqlite", place);
