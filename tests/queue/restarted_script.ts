/** Takes the job and the seat of a queue if they are free, prints the attempt, and stays. */

import process from "node:process";
import * as pul from "../../mod.ts";

const [storagePath = "", addr] = process.argv.slice(2);
const { queue } = await pul.actorSystem({
  storage: "memory",
  ...addr && { addr },
  logger: pul.silentLogger,
});
const writer = await queue.write("q", { storagePath, numBuckets: 1 });
await writer.put({}, { jobId: "one" });
if (addr === undefined) await (await queue.read("q", { group: "readers" })).get({ wait: true });
const taker = await queue.read("q", { group: "workers", attempts: 2, leaseMs: 600_000 });
const [job] = await taker.take();
process.stdout.write(`${job?.attempt ?? "none"}\n`);
setInterval(() => {}, 1_000);
