/** Nodes of 0.1.0 cache the revisions of a SQLite file until the file `-writes` changes. */

import assert from "node:assert/strict";
import { temporaryFolder } from "../../tools/temporary_folder.ts";
import { start } from "./counter_host.ts";
import { startNode } from "./node_process.ts";
import { test } from "./release.ts";

const PROGRAM = new URL("./counter_host.ts", import.meta.url);

test("the second release sees each write of today's node to its SQLite file at once", async () => {
  await using folder = await temporaryFolder();
  await using old = await startNode<typeof start>("second", PROGRAM, folder.path);
  const today = await start(folder.path);
  await using _system = today.system;
  let count = 0;
  for (let round = 0; round < 20; round++) {
    // Today's node begins a number for its first write, and keeps it for the next two.
    for (const writer of [old.host, today, today, today]) {
      count++;
      assert.equal(await writer.add(1), count);
      for (const reader of [old.host, old.host, today]) assert.equal(await reader.add(0), count);
    }
  }
});
