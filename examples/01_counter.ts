/**
 * How to turn a class into an actor, call its methods, and find it by name.
 *
 * @module
 */

// deno-lint-ignore-file no-console -- an example shows its output

import * as pul from "@pulsing/core";

const Counter = pul.remote(
  class Counter {
    value: number;
    constructor(value = 0) {
      this.value = value;
    }
    incr(by = 1) {
      return this.value += by;
    }
    async addLater(promise: Promise<number> | number) {
      return this.value += await promise;
    }
  },
);

await pul.init();
const counter = await Counter.spawn({ name: "counter", args: [10] });
console.log("incr:", await counter.incr());
console.log("incr by 5:", await counter.incr(5));
console.log("addLater:", await counter.addLater(4));

// You need not wait for one call before the next. The actor handles them in order.
const answers = await Promise.all([counter.incr(), counter.incr(), counter.incr()]);
console.log("in order:", answers.join(" "));

const same = await Counter.resolve("counter");
console.log("same actor:", await same.incr(-23));

// With the class, the proxy has the types of its methods.
const typed = await pul.resolve("counter", { cls: Counter });
console.log("typed:", await typed.incr(100));

// Without the class, any name is accepted. Awaiting a name without a call reads the property.
const untyped = await pul.resolve("counter");
console.log("attribute:", await untyped.value);

const plain = new Counter(1);
console.log("an ordinary object:", plain.incr());

await pul.shutdown();
console.log("running:", pul.isInitialized());
