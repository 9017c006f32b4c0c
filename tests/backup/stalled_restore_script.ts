/** Restores `version_1.backup` into the storage that its argument has as JSON, and prints a line before its end. */

import { readFileSync } from "node:fs";
import process from "node:process";
import { start } from "./shop.ts";

async function* stalled(): AsyncGenerator<Uint8Array> {
  yield readFileSync(new URL("version_1.backup", import.meta.url)).subarray(0, -20);
  process.stdout.write("stalled\n");
  await new Promise((resolve) => setTimeout(resolve, 600_000));
}

const system = await start(JSON.parse(process.argv[2]!));
await system.restore(stalled());
