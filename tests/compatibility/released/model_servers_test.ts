import assert from "node:assert/strict";
import { openai, serveUpstream } from "../../../lib/openai/mod.ts";
import { eventually } from "../../harness.ts";
import { chunk, DONE, MockServer } from "../../openai/upstream/mock_server.ts";
import { startSystem } from "./package.ts";
import { releasesSince, startWithRelease, test } from "./release.ts";

for (const release of releasesSince("0.2.0")) {
  test(`routers and model nodes of ${release} and of today serve each other's chats`, async () => {
    await using server = await MockServer.start();
    server.onPost = ({ end }) => end({ ...chunk({ content: "a" }, "stop"), timings: {} }, DONE);
    const script = new URL("./model_servers_script.ts", import.meta.url);
    await using old = await startWithRelease(script, [server.url], release);
    const http = openai({ discover: true }).fetch;
    await using system = await startSystem({ seeds: [old.line], http });
    await serveUpstream({ url: server.url, system, as: "new", slots: 1 });
    const post = (addr: string | undefined, route: string, model: string) =>
      fetch(`http://${addr}/v1/${route}`, {
        method: "POST",
        body: JSON.stringify({ model, messages: [{ role: "user", content: "hi" }] }),
      }).then((response) => response.json());
    for (const [addr, model] of [[old.line, "new"], [system.addr, "llm"]] as const) {
      const choices = await eventually(async () =>
        (await post(addr, "chat/completions", model)).choices
      );
      assert.deepEqual(choices[0].message, { role: "assistant", content: "a", refusal: null });
    }
    if (release !== "0.2.0") return;
    assert.match((await post(system.addr, "messages", "llm")).error.message, /needs version 0\.3/);
  });
}
