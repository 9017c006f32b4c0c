/** Calls an entity once in each second of a manual clock, and prints the syncs for each call. */

import process from "node:process";
import { ManualClock } from "../../../lib/testing/time/manual_clock.ts";
import * as pul from "../../../mod.ts";
import { readCounts } from "../slow_disk.ts";

const CALLS = 30;
const [storagePath = "", counts = ""] = process.argv.slice(-2);

class Counter {
  state = { count: 0 };
  add() {
    return ++this.state.count;
  }
}

function syncs(): number {
  const { inLoop, outside } = readCounts(counts);
  return inLoop + outside;
}

const clock = new ManualClock();
clock.defer = (work) => pul.systemClock.defer(work);
const system = await pul.actorSystem({ storage: "memory", clock });
const counter = pul.entity(Counter, { name: "Counter", system, backend: "sqlite", storagePath }).at(
  "a",
);
await counter.add();
const before = syncs();
for (let call = 0; call < CALLS; call++) {
  await clock.advance(1_000);
  await counter.add();
}
process.stdout.write(`${(syncs() - before) / CALLS}\n`);
