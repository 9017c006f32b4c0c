import { openNatsBucket } from "../../../lib/services/queue/nats/storage.ts";
import { skip } from "../../harness.ts";
import { SLOW_DIAL } from "../../nats/buckets.ts";
import { NatsProcess, whyNoNats } from "../../nats/nats_server.ts";
import { bucketStorageContract } from "./bucket_storage_contract.ts";
import { storageUpkeepContract } from "./storage_upkeep_contract.ts";

if (whyNoNats !== undefined) skip("nats", whyNoNats);
else {
  const place = async () => {
    const server = await NatsProcess.start();
    return {
      backend: openNatsBucket,
      opening: { backendOptions: { ...SLOW_DIAL, servers: server.address } },
      [Symbol.asyncDispose]: () => server[Symbol.asyncDispose](),
    };
  };
  bucketStorageContract("nats", place);
  storageUpkeepContract("nats", place);
}
