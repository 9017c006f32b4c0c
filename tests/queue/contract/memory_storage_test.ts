/** The backend "memory" passes the tests of all storages, but keeps nothing after a close. */

import { openMemoryBucket } from "../../../lib/services/queue/memory_storage.ts";
import { bucketStorageContract, type StoragePlace } from "./bucket_storage_contract.ts";
import { storageUpkeepContract } from "./storage_upkeep_contract.ts";

const place = (): StoragePlace => ({
  backend: openMemoryBucket,
  opening: {},
  async [Symbol.asyncDispose]() {},
});

bucketStorageContract("memory", place, "nothing");
storageUpkeepContract("memory", place, "nothing");
