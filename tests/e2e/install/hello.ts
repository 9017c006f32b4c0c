/** The smallest program with an actor. It uses nothing of a runtime, and so needs no types of one. */

import * as pul from "@pulsing/core";

const Counter = pul.remote(
  class Counter {
    value = 0;
    add(amount: number): number {
      return this.value += amount;
    }
  },
);

await pul.init();
const counter = await Counter.spawn();
const sum: number = await counter.add(5);
await pul.shutdown();
if (sum !== 5) throw new Error(`expected 5, got ${sum}`);
