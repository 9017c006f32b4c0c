/**
 * How to test a cluster with Deno's standard library.
 *
 * Run `deno test -A` in this folder. It downloads the `@std` packages from JSR.
 *
 * @module
 */

import * as pul from "@pulsing/core";
import { deadline, pooledMap, retry } from "@std/async";
import { decode, encode } from "@std/msgpack";
import { assertSpyCalls, spy } from "@std/testing/mock";
import assert from "node:assert/strict";

class RulerActor {
  measure(word: string) {
    return { word, length: word.length };
  }
  where() {
    return pul.context().nodeId;
  }
  /** Runs until the call is cancelled. */
  async hang() {
    const { signal } = pul.context();
    await new Promise((resolve) => signal.addEventListener("abort", resolve));
  }
}
const Ruler = pul.remote(RulerActor);

/** Starts a node with a ruler, and returns it with the caller's proxy for that ruler. */
async function addNode(caller: pul.ActorSystem) {
  const system = await pul.actorSystem({ addr: "127.0.0.1:0", seeds: [caller.addr ?? ""] });
  await Ruler.spawn({ system, name: "ruler" });
  const { nodeId } = system;
  const ruler = await Ruler.resolve("ruler", { system: caller, nodeId });
  return { system, ruler, [Symbol.asyncDispose]: () => system.shutdown() };
}

Deno.test("pooledMap calls another node, and the results can be encoded", async () => {
  await using caller = await pul.actorSystem({ addr: "127.0.0.1:0" });
  await using node = await addNode(caller);
  const results = pooledMap(2, ["a", "bee", "hive"], (word) => node.ruler.measure(word));
  assert.deepEqual(decode(encode(await Array.fromAsync(results))), [
    { word: "a", length: 1 },
    { word: "bee", length: 3 },
    { word: "hive", length: 4 },
  ]);
});

Deno.test("a deadline only ends the waiting, while a signal cancels the call", async () => {
  await using caller = await pul.actorSystem({ addr: "127.0.0.1:0" });
  await using node = await addNode(caller);
  const controller = new AbortController();
  const call = node.ruler.$with({ signal: controller.signal }).hang();
  await assert.rejects(deadline(call, 50), { name: "TimeoutError" });
  controller.abort(new Error("given up"));
  await assert.rejects(call, /given up/);
});

Deno.test("retry reaches the second node after the first has left", async () => {
  await using caller = await pul.actorSystem({ addr: "127.0.0.1:0" });
  await using first = await addNode(caller);
  await using second = await addNode(caller);
  await first.system.shutdown();
  const rulers = [first.ruler, second.ruler];
  const ask = spy(async () => await rulers.shift()?.where());
  assert.equal(await retry(ask, { minTimeout: 10 }), second.system.nodeId);
  assertSpyCalls(ask, 2);
});
