/** A storage that has lost its last records, but not the commits that came after them. */

import assert from "node:assert/strict";
import * as pul from "../../mod.ts";
import { test } from "../harness.ts";

test("a group that has committed lost records gets the records that replace them", async () => {
  const batches: pul.StoredBatch[] = [];
  const commits = new Map<string, number>();
  pul.registerBackend("forgetful", () => ({
    get end() {
      return batches.length;
    },
    append(batch) {
      batches.push({ ...batch, offset: batches.length });
    },
    read: (offset) => batches.slice(offset),
    flush() {},
    commit(group, offset) {
      commits.set(group, offset);
    },
    committed: (group) => commits.get(group) ?? 0,
    close() {},
    upkeep: { start: () => 0, commits: () => commits, forget() {}, trim() {}, destroy() {} },
  }));
  const putAndRead = async (...ids: string[]) => {
    await using system = await pul.actorSystem({ storage: "memory" });
    const writer = await system.queue.write("q", { backend: "forgetful", numBuckets: 1 });
    for (const id of ids) await writer.put({ id });
    const reader = await system.queue.read("q", { group: "billing" });
    const records = await reader.get();
    await reader.commit();
    return records.map(({ id }) => id);
  };
  await putAndRead("kept", "lost", "lost too");
  batches.length = 1;
  assert.deepEqual(await putAndRead("a", "b", "c"), ["a", "b", "c"]);
});
