/**
 * Prints the heap that an actor with hooks takes, with its proxy, and how much more while it stops.
 *
 * @module
 */

// deno-lint-ignore-file no-console -- a command-line tool

import { getHeapStatistics } from "node:v8";
import * as pul from "../mod.ts";
import { collect } from "../tests/robustness/leak/collector.ts";

const ACTORS = 100_000;

class Hooked {
  onStart() {}
  onStop() {}
}

await using system = await pul.actorSystem();
const empty = bytesPerActor();
const actors = [];
for (let made = 0; made < ACTORS; made++) actors.push(await system.spawnClass(Hooked));
const alive = bytesPerActor();
const stops = actors.map(({ $ref }) => system.stop($ref.actorId));
const stopping = bytesPerActor();
await Promise.all(stops);
console.log(
  `${actors.length} actors: ${alive - empty} bytes each, ${stopping - alive} more to stop`,
);

function bytesPerActor(): number {
  collect();
  return Math.round(getHeapStatistics().used_heap_size / ACTORS);
}
