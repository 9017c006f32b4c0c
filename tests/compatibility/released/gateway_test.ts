/** Nodes of the release know no users, and still serve the calls of a gateway. */

import assert from "node:assert/strict";
import { connect } from "../../../lib/client/mod.ts";
import { byToken, startSite } from "../../gateway/site.ts";
import type { Peer } from "./peer.ts";
import { startWithRelease, test } from "./release.ts";

test("a client with a user calls an actor on a node of the release", async () => {
  const script = new URL("./node_script.ts", import.meta.url);
  await using child = await startWithRelease(script, ["release", "{}"]);
  const options = { actors: { release: ["echo", "count", "sum", "refuse"] }, identify: byToken };
  await using site = await startSite(options, "node port", { seeds: [child.line] });
  await using cluster = await connect(site.url, { token: "ann" });
  const peer = (await cluster.resolve<Peer>("release")).$with({ timeoutMs: 20_000 });
  assert.deepEqual(await peer.echo(new Date(1)), new Date(1));
  assert.equal(await peer.sum(await peer.count(4)), 6);
  await assert.rejects(peer.refuse(), { code: 402, details: { left: 3 } });
});

test("a gateway of the second release continues the trace of a call with a tracestate", async () => {
  const script = new URL("./gateway_script.ts", import.meta.url);
  await using child = await startWithRelease(script, [], "second");
  await using cluster = await connect(`http://${child.line}`, { connectTimeoutMs: 60_000 });
  const desk = await cluster.resolve<{ trace(): string }>("desk");
  const options = { traceparent: `00-${"a".repeat(32)}-${"b".repeat(16)}-01`, tracestate: "a=1" };
  assert.equal(await desk.$with(options).trace(), "a".repeat(32));
});
