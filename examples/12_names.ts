/**
 * How to call one of several actors with the same name, and what happens when one ends.
 *
 * @module
 */

// deno-lint-ignore-file no-console -- an example shows its output

import * as pul from "@pulsing/core";

class Service {
  readonly label: string;
  constructor(label: string) {
    this.label = label;
  }
  who(_key: string) {
    return this.label;
  }
}

const logger = pul.silentLogger;
await using one = await pul.actorSystem({ addr: "127.0.0.1:0", logger });
const two = await pul.actorSystem({ addr: "127.0.0.1:0", seeds: [`${one.addr}`], logger });
await one.spawnClass(Service, { name: "service", args: ["first"] });
await two.spawnClass(Service, { name: "service", args: ["second"] });
await one.resolve("service", { nodeId: two.nodeId }); // `one` knows both now

// A lazy reference chooses an actor for each call. The policy decides how.
const turns = one.resolving().policy(new pul.RoundRobinPolicy()).lazy("service").asType(Service);
const answers = [await turns.who(""), await turns.who(""), await turns.who("")];
console.log("in turn:", answers[0] !== answers[1], answers[0] === answers[2]);

const keyOf = ({ payload }: pul.PolicyCall) => String((payload as unknown[])[0]);
const hash = new pul.ConsistentHashPolicy({ keyOf });
const keyed = one.resolving().policy(hash).lazy("service").asType(Service);
const owners = new Set<string>();
for (let n = 0; n < 10; n++) owners.add(await keyed.who("alice"));
console.log("one owner of a key:", owners.size);

// A resolved reference stays with one actor. When that is gone, it uses another one with the name.
const ref = await one.resolve("service", { nodeId: two.nodeId });
const pinned = (await one.resolving().resolve("service")).asType(Service);
console.log("pinned:", await ref.asType(Service).who(""));
await two.shutdown();
console.log("after the loss:", await pinned.who(""));

const none = await ref.asType(Service).who("").catch((error: unknown) => error);
if (pul.isPulsingError(none)) console.log("on the lost node:", none.retryable);
