/** Nodes of the release know no URLs, and still work with a node that advertises one. */

import assert from "node:assert/strict";
import { Host, type NodeOptions } from "./host.ts";
import { Peer } from "./peer.ts";
import { startWithRelease, test } from "./release.ts";

test("a node of the release calls a node that advertises a URL, and passes the URL on", async () => {
  const script = new URL("./node_script.ts", import.meta.url);
  await using child = await startWithRelease(script, ["release", '{ "isHeadNode": true }']);
  await using today = new Host();
  const options = { headAddr: `ws://${child.line}`, advertise: "ws://127.0.0.1:1/a" };
  await today.start("proxied", options satisfies NodeOptions);
  const release = await today.at("proxied").resolve("host", { timeoutMs: 20_000 });
  await Promise.all([
    release.asType(Host).talk("release", "proxied"),
    today.talk("proxied", "release"),
  ]);
  const peer = async (name: string) => (await today.at("proxied").resolve(name)).asType(Peer);
  assert.equal(await (await peer("proxied")).seenBy(await peer("release")), "actors/proxied");
  await today.start("third", { headAddr: child.line });
  assert.ok(today.at("third").members().some(({ addr }) => addr === options.advertise));
});
