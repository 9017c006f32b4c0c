/** A node with the option `storage` beside a node of a release without it. */

import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { eventually, runtime } from "../../harness.ts";
import { temporaryFolder } from "../../tools/temporary_folder.ts";
import { isLong } from "../../tools/test_length.ts";
import { startNode } from "./node_process.ts";
import { startSystem } from "./package.ts";
import { test } from "./release.ts";
import type { start } from "./router_host.ts";

const PROGRAM = new URL("./router_host.ts", import.meta.url);
const RELEASES = isLong ? ["0.3.0", "0.4.0"] as const : ["0.4.0"] as const;

for (const release of runtime === "deno" ? RELEASES : []) {
  test(`a node of ${release} keeps its buckets in the storage of the queue's creator`, async () => {
    await using folder = await temporaryFolder();
    await using old = await startNode<typeof start>(release, PROGRAM, []);
    await using system = await startSystem({ seeds: [old.addr], storage: `sqlite:${folder.path}` });
    // The owner of bucket 0 creates the queue, so go on until that is the old node.
    let count = 0;
    await eventually(async () => {
      await using writer = await system.queue.write(`q${count++}`, { numBuckets: 1 });
      await writer.put({ id: 1 });
      return (await writer.stats()).buckets[0]?.nodeId !== system.nodeId;
    });
    assert.equal(readdirSync(folder.path).length, count);
  });
}
