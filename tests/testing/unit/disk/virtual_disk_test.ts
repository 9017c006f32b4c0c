import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { TestCluster } from "../../../../lib/testing/mod.ts";
import { test } from "../../../harness.ts";

const SQLITE = { backend: "sqlite", storagePath: "simulated_only", numBuckets: 1 } as const;

test("a disk survives crashes, and a tear cuts only a last write that was not synced", async () => {
  await using cluster = await TestCluster.start(2);
  const { disk } = cluster.at(0);
  const afterCrash = async () => {
    cluster.kill(0);
    await cluster.restart(0);
    return await disk.readText("log");
  };
  await disk.write("log", "a;");
  assert.equal(await afterCrash(), "a;");
  await Promise.all([disk.append("log", "b;"), disk.sync("log")]);
  disk.tear();
  assert.equal(await afterCrash(), "a;b;");
  await disk.append("log", "cccc;");
  disk.tear();
  assert.match(await afterCrash() ?? "", /^a;b;c*$/);
  await disk.rename("log", "old");
  assert.deepEqual([await disk.list(), await cluster.at(1).disk.list()], [["old"], []]);
});

test("a disk can be slow or full, for files and for sqlite", async () => {
  await using cluster = await TestCluster.start(1);
  const { disk, system } = cluster.at(0);
  const writer = await system.queue.write("orders", SQLITE);
  await writer.put({ id: 0 });
  const start = cluster.now();
  disk.slow(500);
  await disk.write("file", "a");
  assert.equal(cluster.now() - start, 501);
  await writer.put({ id: 1 });
  await assert.rejects(system.resolve("nobody", { timeoutMs: 1 })); // its timer waits for the disk
  assert.ok(cluster.now() - start >= 1_001);
  disk.fill();
  await assert.rejects(disk.write("file", "b"), { kind: "storage-failed" });
  await assert.rejects(writer.put({ id: 2 }), /no room is left/);
  disk.repair();
  assert.equal((await writer.put({ id: 3 })).offset, 2);
});

test("a tear takes from a sqlite queue only what a bulk writer has not flushed", async () => {
  const cases = [
    ["always", "tear", 2],
    ["flush", "crash", 2],
    ["flush", "tear", 1],
    ["flush", "flush and tear", 2],
  ] as const;
  for (const [durability, last, kept] of cases) {
    await using cluster = await TestCluster.start(2);
    const writer = await cluster.at(0).system.queue.write("orders", { ...SQLITE, durability });
    for (const id of [1, 2]) await writer.put({ id });
    if (last === "flush and tear") await writer.flush();
    for (const node of cluster.nodes) {
      if (last !== "crash") node.disk.tear();
      node.kill();
    }
    await cluster.restart(1);
    const reader = await cluster.at(1).system.queue.read("orders", SQLITE);
    assert.equal((await reader.get()).length, kept, last);
  }
  assert.equal(existsSync(SQLITE.storagePath), false);
});
