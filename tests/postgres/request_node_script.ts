/** A node that finds its cluster in a database, and has a workflow and a queue there. */

// deno-lint-ignore-file no-console -- its parent waits for a line

import process from "node:process";
import * as pul from "../../mod.ts";

const storage = { backend: "postgres", backendOptions: { url: process.argv[2] } } as const;

pul.workflow("collect", async (run, first: unknown) => {
  return [first, await run.waitFor("next"), await run.waitFor("next"), await run.waitFor("next")];
}, storage);
await pul.init({
  addr: "127.0.0.1:0",
  discovery: storage,
  joinTimeoutMs: 120_000,
  logger: pul.silentLogger,
});
await pul.queue.work("jobs", () => {}, { ...storage, concurrency: 16 });
console.log("ready");
