/** An app that calls a stored entity all the time, and tells its longest call. */

import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import * as pul from "../../mod.ts";

const Counter = pul.entity(
  class Counter {
    state = { count: 0 };
    add() {
      return ++this.state.count;
    }
  },
);

const system = await pul.init({ storage: process.argv[2]!, addr: "127.0.0.1:0" });
await Counter.at("one").add();
let longestMs = 0;
await system.spawn({
  receive() {
    const result = longestMs;
    longestMs = 0;
    return result;
  },
}, { name: "longest" });
process.stdout.write(`${system.addr}\n`);
for (;;) {
  const began = performance.now();
  await sleep(2);
  await Counter.at("one").add();
  longestMs = Math.max(longestMs, performance.now() - began);
}
