import assert from "node:assert/strict";
import { BucketLog } from "../../../../lib/services/queue/bucket_log.ts";
import { grantKeyOf } from "../../../../lib/services/queue/group_offsets.ts";
import { openMemoryBucket } from "../../../../lib/services/queue/memory_storage.ts";
import { BucketIdleness } from "../../../../lib/services/queue/upkeep/bucket_idleness.ts";
import { systemClock } from "../../../../lib/base/platform/clock.ts";
import { silentLogger } from "../../../../lib/base/platform/logger.ts";
import { test } from "../../../harness.ts";

test("a stored idle time does not count if the queue or group was used after it", async () => {
  const [name, nodeId] = [{ queue: "q", bucketId: 0 }, "1".repeat(32)];
  const storage = await openMemoryBucket({
    ...{ ...name, nodeId, isGone: () => false, storagePath: undefined, durability: "flush" },
    ...{ backendOptions: {}, clock: systemClock, logger: silentLogger },
  });
  const log = new BucketLog({ id: "log", name, nodeId, storage, maxMessageBytes: 100 });
  await log.commit(grantKeyOf("g"), 2);
  const both = [undefined, "g"];
  for (const group of both) await new BucketIdleness(log).mark(1_000, group);
  const idleAtNextOwner = () => both.map((group) => new BucketIdleness(log).idleMs(9_000, group));
  assert.deepEqual(idleAtNextOwner(), [8_000, 8_000]);
  await log.append(new Uint8Array(50), 1);
  assert.deepEqual(idleAtNextOwner(), [0, 8_000]);
  await log.commit(grantKeyOf("g"), 4);
  assert.deepEqual(idleAtNextOwner(), [0, 0]);
});
