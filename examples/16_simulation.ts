/**
 * How to test a cluster in one process, with simulated time and a simulated network.
 *
 * @module
 */

// deno-lint-ignore-file no-console -- an example shows its output

import type * as pul from "@pulsing/core";
import { atMostOnce, simulate, TestCluster, TestProbe } from "@pulsing/core/testing";

await using cluster = await TestCluster.start(3, { seed: 7 });
const [one, two] = cluster.systems as [pul.ActorSystem, pul.ActorSystem];

// A probe records its messages. `expect` lets simulated time pass until a message arrives.
const probe = await TestProbe.spawn(one, { name: "probe" });
probe.reply((message: unknown) => `heard ${message}`);
const ref = await cluster.run(two.resolve("probe"));
const answer = ref.ask("hello");
console.log("the probe got:", (await probe.expect("hello")).message);
console.log("the answer:", await cluster.run(answer));

// The answers of node 0 do not reach node 1 until `heal`. The calls still arrive and are handled.
cluster.cut(0, 1);
const late = await cluster.run(ref.ask("anyone?", { timeoutMs: 500 }).catch(String));
console.log("across a cut:", late);
cluster.heal();

// A frozen node answers after it was thawed.
cluster.freeze(0, 2_000);
const frozenAt = cluster.now();
console.log("after the thaw:", await cluster.run(ref.ask("awake?")));
console.log("it was away:", Math.floor((cluster.now() - frozenAt) / 1_000), "s");

// When a node is killed, calls to it fail.
probe.reply(() => new Promise(() => {}));
const lost = ref.ask("never").catch((error: pul.PulsingError) => error.kind);
await cluster.advance(100);
cluster.kill(0);
console.log("a killed node:", await cluster.run(lost));

// Run a scenario with many seeds. The seed decides which messages are lost.
let calls = 0;
await simulate({ seeds: 20, name: "lossy calls" }, async (_seed, run) => {
  await using cluster = await run.start(2);
  const { history, systems: [here, there] } = cluster;
  const receive = (call: unknown) => {
    history.add({ kind: "handled", call: String(call), from: "there", to: "here" });
  };
  await here?.spawn({ receive }, { name: "target" });
  cluster.loss(0.2);
  const target = await cluster.run(there!.resolve("target", { timeoutMs: 10_000 }));
  for (let n = 0; n < 10; n++) {
    await cluster.run(history.call(`call-${n}`, "there", "here", () => target.ask(`call-${n}`)));
  }
  const violations = atMostOnce(history.entries);
  if (violations.length > 0) throw new Error(violations.join("\n"));
  calls += history.entries.filter(({ kind }) => kind === "answered").length;
});
console.log("calls under loss:", calls);
