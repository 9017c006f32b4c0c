/** Visitors and labels beside members of a release that knows neither. */

import assert from "node:assert/strict";
import * as pul from "../../../mod.ts";
import { eventually, runtime } from "../../harness.ts";
import { isLong } from "../../tools/test_length.ts";
import { startNode } from "./node_process.ts";
import { startSystem } from "./package.ts";
import { test } from "./release.ts";
import { Porter, type start, type Visits } from "./visited_host.ts";

const PROGRAM = new URL("./visited_host.ts", import.meta.url);
const CLUSTERS = { gossip: {}, ...(isLong && { head: { isHeadNode: true } }) };
const logger = pul.silentLogger;
const Porters = pul.remote(Porter);

for (const release of runtime === "deno" ? ["0.4.0"] as const : []) {
  for (const [kind, options] of Object.entries(CLUSTERS)) {
    test(`a visitor uses the actors, entities and topics of ${release} (${kind})`, async () => {
      await using old = await startNode<typeof start>(release, PROGRAM, options);
      await using system = await pul.actorSystem({ seeds: [old.addr], logger });
      const porter = await Porters.resolve("porter", { system });
      assert.equal(await porter.ask(await Porters.spawn({ system })), system.nodeId);
      const placed = await Porters.spawn({ system, placement: "remote" });
      assert.equal(await placed.node(), await porter.node());
      assert.equal(await pul.entity<typeof Visits>("Visits").at("a", { system }).add(), 1);

      const heard: unknown[] = [];
      await using reader = await system.topic.read("news");
      reader.onMessage((message) => void heard.push(message));
      await reader.start();
      await using writer = await system.topic.write("news");
      await writer.publish("one", { mode: "wait-all" });
      assert.deepEqual(heard, ["one"]);
    });
  }

  test(`a visitor creates a queue on ${release} only if it names a storage`, async () => {
    await using old = await startNode<typeof start>(release, PROGRAM, {});
    await using system = await pul.actorSystem({ seeds: [old.addr], logger });
    await assert.rejects(system.queue.write("new"), {
      kind: "unsupported",
      message: /needs version 0\.5\.0 .*or set "backend"/,
    });
    await using _named = await system.queue.write("new", { backend: "memory" });
    await using own = await pul.actorSystem({ seeds: [old.addr], logger, storage: "memory" });
    await using _ofOwn = await own.queue.write("other");

    const done: unknown[] = [];
    await using _worker = await system.queue.work("filled", ({ id }) => void done.push(id));
    await old.host.fill("filled");
    await using writer = await system.queue.write("filled");
    await writer.put({ id: 2 });
    await eventually(() => done.length === 2);
  });

  test(`labels reach members and visitors that join through ${release}`, async () => {
    await using old = await startNode<typeof start>(release, PROGRAM, {});
    const labels = { gpu: "a100" };
    await using labelled = await startSystem({ seeds: [old.addr], labels });
    const labelsAt = (system: pul.ActorSystem) =>
      system.members().find(({ nodeId }) => nodeId === labelled.nodeId)?.labels;
    await using visitor = await pul.actorSystem({ seeds: [old.addr], logger });
    await using member = await startSystem({ seeds: [old.addr] });
    await eventually(() => labelsAt(visitor) && labelsAt(member), { timeoutMs: 30_000 });
    assert.deepEqual([labelsAt(visitor), labelsAt(member)], [labels, labels]);
  });
}
