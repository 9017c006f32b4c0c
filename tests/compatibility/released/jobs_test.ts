/** Jobs in a queue that a node of the release shares. */

import assert from "node:assert/strict";
import * as pul from "../../../mod.ts";
import { eventually, runtime } from "../../harness.ts";
import { temporaryFolder } from "../../tools/temporary_folder.ts";
import { Host } from "./host.ts";
import { Peer } from "./peer.ts";
import { startWithRelease, test } from "./release.ts";

const SCRIPT = new URL("./node_script.ts", import.meta.url);
const COUNT = 200;

// The release is on Deno, and nothing here depends on the runtime of the other node.
if (runtime === "deno") {
  test(
    "a worker waits for buckets of the release, whose readers get what it has not finished",
    shareJobs,
  );
}

async function shareJobs(): Promise<void> {
  await using folder = await temporaryFolder();
  await using release = await startWithRelease(SCRIPT, ["release", "{}"]);
  const warnings: string[] = [];
  const logger = { ...pul.silentLogger, warn: (message: string) => void warnings.push(message) };
  await using system = await pul.actorSystem({
    addr: "127.0.0.1:0",
    seeds: [release.line],
    logger,
  });
  // With so many buckets, both nodes own some.
  const writer = await system.queue.write("q", { storagePath: folder.path, numBuckets: 32 });
  const places = await writer.put(Array.from({ length: COUNT }, (_, id) => ({ id })));
  const { buckets } = await writer.stats();
  const here = places.filter(({ bucketId }) => buckets[bucketId]?.nodeId === system.nodeId);

  const done: unknown[] = [];
  await using _worker = await system.queue.work("q", ({ id }) => done.push(id), {
    concurrency: 32,
  });
  await eventually(() => done.length === here.length && warnings.length > 0);
  assert.equal(warnings.filter((message) => /too old for jobs/.test(message)).length, 1);

  const reader = await system.queue.read("q", { group: "peers" });
  const taken: pul.TakenRecord<pul.QueueRecord>[] = [];
  while (taken.length < here.length) taken.push(...await reader.take({ wait: true }));
  await Promise.all(taken.filter(({ offset }) => offset !== 1).map((job) => job.ack()));
  await reader.close();
  const left = COUNT - taken.filter(({ offset }) => offset === 0).length;
  const peer = (await system.resolve("release", { timeoutMs: 15_000 })).asType(Peer);
  assert.equal((await peer.read("q", left)).length, left);

  await (await system.resolve("host")).asType(Host).leave("release").catch(() => {}); // it ends the link
  await eventually(() => done.length >= COUNT, { timeoutMs: 30_000 });
  assert.equal(new Set(done).size, done.length);
}
