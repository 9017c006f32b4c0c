/** Pools beside a member of a release. 0.4.0 knows neither them, nor placement by rule or holds. */

import assert from "node:assert/strict";
import * as pul from "../../../mod.ts";
import { runtime } from "../../harness.ts";
import { isLong } from "../../tools/test_length.ts";
import { startNode } from "./node_process.ts";
import { startSystem } from "./package.ts";
import { sharePools } from "./pool_sharing.ts";
import { releasesSince, test } from "./release.ts";
import { Porter, type start } from "./visited_host.ts";

const PROGRAM = new URL("./visited_host.ts", import.meta.url);
const Porters = pul.remote(Porter);

for (const release of isLong || runtime === "deno" ? releasesSince("0.5.0") : []) {
  test(`pools of ${release} and of today have members on each other's nodes`, async () => {
    await sharePools(release, "today", { worker: false });
  });

  if (!isLong) continue;
  test(`pools of today and of ${release} have members in each other's workers`, async () => {
    await sharePools("today", release, { worker: true });
  });
}

for (const release of runtime === "deno" ? ["0.4.0"] as const : []) {
  test(`a pool leaves out a node of ${release}, and a hold is refused beside it`, async () => {
    await using old = await startNode<typeof start>(release, PROGRAM, {});
    await using system = await pul.actorSystem({ seeds: [old.addr], logger: pul.silentLogger });
    const placed = await Porters.spawn({ system, name: "placed", placement: {} });
    assert.equal(await (await Porters.resolve("placed", { system })).node(), await placed.node());
    await assert.rejects(Porters.pool({ system, timeoutMs: 0 }), {
      kind: "unsupported",
      message: /needs version 0\.5\.0 .*upgrade node/,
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
