/**
 * Do sleeping entities take memory? Stores 100 000 on sqlite, of which 1 000 stay awake.
 *
 * @module
 */

// deno-lint-ignore-file no-console -- a command-line tool

import process from "node:process";
import * as pul from "../mod.ts";
import { sleep } from "../lib/base/platform/clock.ts";
import { collect } from "../tests/robustness/leak/collector.ts";
import { temporaryFolder } from "../tests/tools/temporary_folder.ts";
import { Chat } from "./entity_server.ts";
import { inFlight } from "./harness.ts";

const [AWAKE, CALLS] = [1_000, 100_000];

class Reminded extends Chat {
  async use(value: number): Promise<number> {
    await pul.context().schedule<Chat>("tomorrow", { afterMs: 86_400_000 }).write(0);
    return this.fill(this.write(value));
  }
}

await using folder = await temporaryFolder();
await using system = await pul.actorSystem();
const options = { system, storagePath: folder.path, maxAwake: AWAKE, idleMs: Infinity };
const Chats = pul.entity(Reminded, { backend: "sqlite", ...options });

// Both rounds make the same number of calls, so that the runtime has done the same work.
for (const keys of [AWAKE, CALLS]) {
  await inFlight(CALLS, 256, (value) => Chats.at(`${value % keys}`).use(value));
  for (let rounds = 0; rounds < 3; rounds++) await sleep(pul.systemClock, 100).then(collect);
  const { heapUsed, external, rss } = process.memoryUsage();
  const { stored, awake } = await (await system.resolve("system/entities/Reminded")).asAny()
    .stats();
  const [heap, buffers, resident] = [heapUsed, external, rss].map((n) => (n / 1e6).toFixed(1));
  console.log(
    `${stored} stored, ${awake} awake: heap ${heap} MB, external ${buffers} MB, resident ${resident} MB`,
  );
}
