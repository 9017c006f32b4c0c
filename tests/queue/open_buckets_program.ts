/** Opens 100 buckets on SQLite in a folder, and prints how many of them have their files open. */

import { readdirSync } from "node:fs";
import process from "node:process";
import * as pul from "../../mod.ts";

const [folder = ""] = process.argv.slice(2);
await using system = await pul.actorSystem({ storage: `sqlite:${folder}` });
for (let tenant = 0; tenant < 100; tenant++) {
  await system.queue.write(`audit-${tenant}`, { numBuckets: 1 });
}
const files = readdirSync(folder, { recursive: true, encoding: "utf8" });
process.stdout.write(`${files.filter((file) => file.endsWith("bucket_0.sqlite-wal")).length}`);
