/** Ending actors and unique names need upgraded nodes, and say so. */

import assert from "node:assert/strict";
import type * as pul from "../../../mod.ts";
import type { start } from "./listener_host.ts";
import { startNode } from "./node_process.ts";
import { startSystem } from "./package.ts";
import { test } from "./release.ts";

test("a node of 0.4.0 makes $stop, $kill and unique fail, and its actor notices nothing", async () => {
  const program = new URL("./listener_host.ts", import.meta.url);
  await using old = await startNode<typeof start>("0.4.0", program);
  await using system = await startSystem({ seeds: [old.addr] });
  const listener = await system.resolve("listener", { timeoutMs: 20_000 });
  const tooOld = { kind: "unsupported", message: /needs version 0\.5\.0 .*upgrade node/ };
  await assert.rejects(listener.asAny().$stop(), tooOld);
  await assert.rejects(listener.asAny().$stop({ drain: true }), tooOld);
  await assert.rejects(listener.asAny().$kill(), tooOld);
  await assert.rejects(system.stop(listener.actorId), tooOld);
  const receiver: pul.Receiver = { receive: () => {} };
  await assert.rejects(system.spawn(receiver, { name: "only", unique: true }), tooOld);
  assert.deepEqual(await listener.ask("hello"), ["hello"]);
});
