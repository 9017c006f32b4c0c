/** What a job asks of SQLite. */

import assert from "node:assert/strict";
import * as pul from "../../mod.ts";
import { eventually, test } from "../harness.ts";
import { countStatements } from "../sqlite/statement_count.ts";
import { temporaryFolder } from "../tools/temporary_folder.ts";

test("a job reaches an idle worker without a read of its batch", async () => {
  await using folder = await temporaryFolder();
  await using system = await pul.actorSystem({ storage: "memory" });
  const options = { backend: "sqlite", storagePath: folder.path, numBuckets: 1 };
  const writer = await system.queue.write("jobs", options);
  let started = Promise.withResolvers<void>();
  await system.queue.work("jobs", () => started.resolve());
  const counts = [];
  for (let job = 0; job < 5; job++) {
    started = Promise.withResolvers();
    const startJob = () => Promise.all([writer.put({}), started.promise]);
    counts.push(await countStatements(startJob, "FROM batches"));
    await eventually(async () => (await writer.stats()).groups["workers"]?.lag === 0);
  }
  // The fewest of several tries, since the worker may not be waiting yet.
  assert.equal(Math.min(...counts), 0);
});

test("the batch of each large job in a backlog is read once", async () => {
  await using folder = await temporaryFolder();
  await using system = await pul.actorSystem({ storage: "memory" });
  const options = { backend: "sqlite", storagePath: folder.path, numBuckets: 1 };
  const writer = await system.queue.write("jobs", options);
  for (let job = 0; job < 5; job++) await writer.put({ bytes: new Uint8Array(300_000) });
  let done = 0;
  const drain = async () => {
    await system.queue.work("jobs", () => void done++, { attempts: 1 }); // prefetches none
    await eventually(() => done === 5);
  };
  assert.equal(await countStatements(drain, "SELECT * FROM batches"), 5);
});
