/**
 * How to run a cluster with a head: one node that tells all others about members and names.
 *
 * @module
 */

// deno-lint-ignore-file no-console -- an example shows its output

import * as pul from "@pulsing/core";

const Greeter = pul.remote(
  class Greeter {
    greet(name: string): string {
      return `hello ${name}`;
    }
  },
);

const common = { addr: "127.0.0.1:0", logger: pul.silentLogger };
const head = await pul.actorSystem({ ...common, isHeadNode: true });
const headAddr = `${head.addr}`;
await using one = await pul.actorSystem({ ...common, headAddr });
await using two = await pul.actorSystem({ ...common, headAddr });

await Greeter.spawn({ system: one, name: "greeter" });
const greeter = await Greeter.resolve("greeter", { system: two });
console.log("through the head:", await greeter.greet("two"));
console.log("the head knows:", head.allNamedActors().map(({ path }) => path).join());

// Without the head, the other nodes go on with what they know.
await head.shutdown();
console.log("without the head:", await greeter.greet("two"));
await Greeter.spawn({ system: two, name: "late" });

// The other nodes connect to a new head at the same address. It learns everything from them.
await using newHead = await pul.actorSystem({ ...common, addr: headAddr, isHeadNode: true });
const late = await Greeter.resolve("late", { system: one, timeoutMs: 30_000 });
console.log("through the new head:", await late.greet("one"));
const alive = newHead.members().filter(({ status }) => status === "alive");
console.log("members it knows:", alive.length);

// A node can use either a head or gossip, not both.
await pul.actorSystem({ ...common, headAddr, seeds: [headAddr] })
  .catch((error) => console.log(error.message));
