/** Nodes of the release know no entities, and still share a cluster with their hosts. */

import assert from "node:assert/strict";
import * as pul from "../../../mod.ts";
import { Box } from "../../entity/rig.ts";
import { startWithRelease, test } from "./release.ts";

test("a head of the release tells who hosts entities, and passes their proxies on", async () => {
  const script = new URL("./node_script.ts", import.meta.url);
  await using child = await startWithRelease(script, ["release", '{ "isHeadNode": true }']);
  const options = { addr: "127.0.0.1:0", headAddr: child.line };
  await using host = await pul.actorSystem(options);
  await using system = await pul.actorSystem(options);
  await pul.entity(Box, { system: host }).at("a").add(1);
  const release = (await system.resolve("release", { timeoutMs: 20_000 })).asAny();
  const box = await release.echo(pul.entity("Box").at("a"));
  assert.equal(await box.$with({ timeoutMs: 20_000 }).add(2), 2);
});
