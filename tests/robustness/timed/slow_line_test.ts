/** Bytes that keep arriving are a sign of life. A busy machine would make gaps between them. */

import assert from "node:assert/strict";
import { connect } from "../../../lib/client/mod.ts";
import { startRelay } from "../../gateway/relay.ts";
import { SERVERS } from "../../gateway/servers.ts";
import { startSite } from "../../gateway/site.ts";
import { test } from "../../harness.ts";

for (const server of SERVERS) {
  test(`client to ${server}: a transfer outlasts heartbeats and token checks in both directions`, async () => {
    // Each transfer takes over 3 s, and a full request of the fallback more than `bodyTimeoutMs`.
    const limits = { heartbeatMs: 500, reidentifyMs: 200, bodyTimeoutMs: 1_500 };
    await using site = await startSite({ identify: () => "ann", limits }, server);
    await using relay = await startRelay(site.addr, { bytesPerMs: 150 });
    const length = 500_000;
    const cases = (["websocket", "http"] as const).flatMap((transport) =>
      ["down", "up"].map(async (direction) => {
        await using cluster = await connect(relay.url, { transport });
        const desk = await cluster.resolve("desk");
        if (direction === "up") await desk.note("x".repeat(length));
        else assert.equal((await desk.count(1, length).next()).value.length, length);
        assert.equal(await desk.add(1, 2), 3);
      })
    );
    const outcomes = await Promise.allSettled(cases);
    assert.deepEqual(outcomes.filter(({ status }) => status === "rejected"), []);
  });
}
