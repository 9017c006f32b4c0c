/** Nodes of the release know no users, and still serve the calls of a gateway. */

import assert from "node:assert/strict";
import { type ChatMessage, chatTransport, connect } from "../../../lib/client/mod.ts";
import { byToken, startSite } from "../../gateway/site.ts";
import { isLong } from "../../tools/test_length.ts";
import { startNode } from "./node_process.ts";
import type { Peer } from "./peer.ts";
import { releasesSince, startWithRelease, test } from "./release.ts";
import { start } from "./transport_host.ts";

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

// Before 0.5.0, a run has no stream with both its output and its status. The short form tests that.
for (const release of isLong ? releasesSince("0.3.0") : ["0.4.0"] as const) {
  for (const role of ["gateway", "host"] as const) {
    test(`chatTransport streams answers beside a ${role} of ${release}`, async () => {
      const program = new URL("./transport_host.ts", import.meta.url);
      await using old = await startNode<typeof start>(release, program, role, []);
      await using today = (await start(role === "host" ? "gateway" : "host", [old.addr])).system;
      const url = `http://${role === "gateway" ? old.addr : today.addr}`;
      await using cluster = await connect(url, { connectTimeoutMs: 60_000 });
      const runs = cluster.workflow("answer");

      async function send(...messages: ChatMessage[]) {
        const request = { chatId: "chat", trigger: "submit-message", messages } as const;
        const stream = await chatTransport(runs).sendMessages(request);
        const [first, ...chunks] = await Array.fromAsync<unknown>(stream);
        return { id: Object(first).messageId, types: chunks.map((chunk) => Object(chunk).type) };
      }

      async function decide(approved: boolean): Promise<string[]> {
        const question = { id: `${approved}`, role: "user", parts: [] };
        const { id, types } = await send(question);
        assert.deepEqual(types, ["start-step", "tool-approval-request"]);
        const approval = { id: "1", approved };
        const part = { type: "tool-pay", state: "approval-responded", approval };
        return (await send(question, { id, role: "assistant", parts: [part] })).types;
      }

      const again = ["reset-step", "tool-approval-request", "tool-approval-response"];
      assert.deepEqual(await decide(true), [...again, "finish"]);
      await assert.rejects(decide(false), { code: 402 });
    });
  }
}
