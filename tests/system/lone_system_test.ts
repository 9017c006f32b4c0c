/** A system without an address makes its links when it first calls an actor of another node. */

import assert from "node:assert/strict";
import * as pul from "../../mod.ts";
import { eventually, test } from "../harness.ts";

/** A node with an actor that lists its messages, and a lone system with its own reference to it. */
async function scene(limits: Partial<pul.Limits> = {}) {
  const common = {
    transport: pul.memory(new pul.MemoryNetwork(pul.systemClock)),
    logger: pul.silentLogger,
  };
  const node = await pul.actorSystem({ ...common, addr: "127.0.0.1:0" });
  const lone = await pul.actorSystem({ ...common, isolate: "clone", limits });
  const heard: unknown[] = [];
  const list = await node.spawn({ receive: (message) => heard.push(message) }, { name: "list" });
  const echo = await lone.spawn({ receive: (message) => message });
  const ref = await echo.ask(list) as pul.ActorRef; // the copy belongs to the lone system
  const dispose = () => lone.shutdown().then(() => node.shutdown());
  return { node, lone, ref, heard, [Symbol.asyncDispose]: dispose };
}

test("a lone system keeps the order of messages while it makes its links", async () => {
  await using made = await scene();
  const sent = Array.from({ length: 200 }, (_, index) => index);
  const answers = [];
  for (const index of sent) {
    answers.push(made.ref.ask(index));
    await (index % 40 === 39 ? new Promise<void>((go) => pul.systemClock.defer(go)) : undefined);
  }
  await Promise.all(answers);
  assert.deepEqual(made.heard, sent);
});

test("a lone system and the node that it calls do not become one cluster", async () => {
  await using made = await scene();
  await made.ref.ask("hello");
  for (const system of [made.lone, made.node]) {
    assert.deepEqual(system.members().map(({ nodeId }) => nodeId), [system.nodeId]);
  }
});

test("the messages that wait for the first link of a lone system are bounded", async () => {
  await using made = await scene({ maxPendingCalls: 2 });
  const waiting = [made.ref.ask(1), made.ref.ask(2)];
  await assert.rejects(made.ref.ask(3), { kind: "limit-exceeded" });
  assert.deepEqual(await Promise.all(waiting), [1, 2]);
});

test("a lone system that is shut down makes no links", async () => {
  await using made = await scene();
  await made.lone.shutdown();
  await assert.rejects(made.ref.ask(1), { kind: "shutdown" });
  assert.deepEqual(made.heard, []);
});

test("a lone system can watch an actor of a node before it has links", async () => {
  await using made = await scene();
  const reasons: string[] = [];
  made.ref.target.watch({
    watcherId: "test",
    terminated: ({ reason }) => void reasons.push(reason),
  });
  await made.ref.ask("hello");
  await made.node.stop("list");
  await eventually(() => reasons.length > 0);
  assert.deepEqual(reasons, ["stopped"]);
});
