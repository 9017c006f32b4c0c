/** Pools, placement by rule and holds beside a member of a release that knows none of them. */

import assert from "node:assert/strict";
import * as pul from "../../../mod.ts";
import { runtime } from "../../harness.ts";
import { startNode } from "./node_process.ts";
import { startSystem } from "./package.ts";
import { test } from "./release.ts";
import { Porter, type start } from "./visited_host.ts";

const PROGRAM = new URL("./visited_host.ts", import.meta.url);
const Porters = pul.remote(Porter);

for (const release of runtime === "deno" ? ["0.4.0"] as const : []) {
  test(`a pool leaves out a node of ${release}, and a hold is refused beside it`, async () => {
    await using old = await startNode<typeof start>(release, PROGRAM, {});
    await using system = await pul.actorSystem({ seeds: [old.addr], logger: pul.silentLogger });
    const placed = await Porters.spawn({ system, name: "placed", placement: {} });
    assert.equal(await (await Porters.resolve("placed", { system })).node(), await placed.node());
    await assert.rejects(Porters.pool({ system, timeoutMs: 0 }), {
      kind: "unsupported",
      message: /upgrade the older ones/,
    });
    await using upgraded = await startSystem({ seeds: [old.addr] });
    const nodeId = await placed.node();
    for (const caller of [system, upgraded]) {
      await assert.rejects(caller.hold(), { kind: "unsupported", nodeId });
    }
    await upgraded.resume();
    await using pool = await Porters.pool({ system, size: 2 });
    const nodes = await Promise.all(pool.$members().map((porter) => porter.node()));
    assert.deepEqual(nodes, [upgraded.nodeId, upgraded.nodeId]);
  });
}
