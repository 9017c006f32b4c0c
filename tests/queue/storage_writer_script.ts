/**
 * Appends to a bucket until it is ended, and prints the end of the log that is durable, line by line;
 * the kind of the error when an append fails.
 *
 * Arguments: the folder, the durability, the node id, and "freeze" for a process that stops itself
 * once, between two appends.
 */

import { writeSync } from "node:fs";
import process from "node:process";
import { systemClock } from "../../lib/base/platform/clock.ts";
import { isPulsingError } from "../../lib/base/errors.ts";
import { consoleLogger } from "../../lib/base/platform/logger.ts";
import { openSqliteBucket } from "../../lib/services/queue/sqlite/storage.ts";
import { batchAt } from "./storage_batches.ts";

const FLUSH_EVERY = 5;

const [storagePath, durability, nodeId = "", fault] = process.argv.slice(2);
const storage = await openSqliteBucket({
  queue: "orders",
  bucketId: 0,
  nodeId,
  isGone: () => false,
  storagePath,
  durability: "flush",
  backendOptions: {},
  clock: systemClock,
  logger: consoleLogger(),
});
// Written by the kernel before the call returns, so that a kill loses no line.
const print = (line: unknown) => void writeSync(1, `${line}\n`);
print("open");
try {
  for (let round = 1;; round++) {
    await storage.append(batchAt(storage.end));
    const isFlushed = durability === "always" || round % FLUSH_EVERY === 0;
    if (isFlushed) await storage.flush();
    if (isFlushed) print(storage.end);
    if (fault === "freeze" && round === 20) freeze();
  }
} catch (error) {
  print(isPulsingError(error) ? error.kind : error);
}

function freeze(): void {
  print("frozen");
  process.kill(process.pid, "SIGSTOP");
}
