import assert from "node:assert/strict";
import { gateway } from "../../lib/gateway/mod.ts";
import { openai } from "../../lib/openai/mod.ts";
import { hostOf } from "../../lib/system/services/service_host.ts";
import * as pul from "../../mod.ts";
import { eventually, test } from "../harness.ts";
import { Gate, Replica } from "./replica.ts";

const OPTIONS = { addr: "127.0.0.1:0", logger: pul.silentLogger };

/** Two nodes with an instance of "model" each. The first instance has a gate. */
async function twoReplicas(placement: "local" | "worker" = "local") {
  const stack = new AsyncDisposableStack();
  const near = stack.use(await pul.actorSystem(OPTIONS));
  const far = stack.use(await pul.actorSystem({ ...OPTIONS, seeds: [near.addr!] }));
  const gate = await near.spawnClass(Gate);
  stack.defer(() => gate.open());
  const first = await near.spawnClass(Replica, { name: "model", args: [1, gate], placement });
  await far.spawnClass(Replica, { name: "model", args: [2] });
  await near.resolve("model", { nodeId: far.nodeId, timeoutMs: 30_000 });
  await far.resolve("model", { nodeId: near.nodeId, timeoutMs: 30_000 });
  const isMarked = (system: pul.ActorSystem) =>
    hostOf(system).cluster.names.isRestarting(first.$ref.actorId);
  const beginRestart = async () => {
    await gate.close();
    await assert.rejects(first.fail());
    await eventually(() => [near, far].every(isMarked));
  };
  const untilUnmarked = () => eventually(() => ![near, far].some(isMarked));
  return Object.assign(stack, { near, far, gate, beginRestart, untilUnmarked });
}

/** Each way to call "model" that chooses among its instances. */
function callersOn(system: pul.ActorSystem): (() => Promise<number>)[] {
  const post = (path: string, body: object) =>
    new Request(`http://localhost${path}`, {
      method: "POST",
      headers: { "content-type": "application/json" },
      body: JSON.stringify(body),
    });
  const lazy = system.resolving().lazy("model").asType(Replica);
  const withPolicy = system.resolving().policy(new pul.RoundRobinPolicy());
  const app = gateway({ actors: { model: ["number"] } });
  const router = openai({ models: { model: "model" } });
  return [
    () => lazy.number(),
    async () => (await system.resolve("model")).asType(Replica).number(),
    async () => (await withPolicy.resolve("model")).asType(Replica).number(),
    async () => (await app.fetch(post("/actors/model/number", []), { system })).json(),
    async () => {
      const request = post("/v1/embeddings", { model: "model", input: "a" });
      return (await (await router.fetch(request, { system })).json()).data[0].embedding[0];
    },
  ];
}

async function answersOf(call: () => Promise<number>): Promise<Set<number>> {
  return new Set(await Promise.all([1, 2, 3, 4].map(call)));
}

test("callers on all nodes avoid an instance while it restarts", async () => {
  await using nodes = await twoReplicas();
  const callers = [nodes.near, nodes.far].flatMap(callersOn);
  const names = nodes.far.allNamedActors();
  await nodes.beginRestart();
  for (const call of callers) assert.deepEqual(await answersOf(call), new Set([2]));
  assert.deepEqual(nodes.far.allNamedActors(), names);
  await nodes.gate.open();
  await nodes.untilUnmarked();
  for (const call of callers) assert.deepEqual(await answersOf(call), new Set([1, 2]));
});

test("calls wait for an instance that restarts if no other one runs", async () => {
  await using nodes = await twoReplicas();
  await nodes.beginRestart();
  await nodes.far.stop("model");
  const answers = [nodes.near, nodes.far].flatMap(callersOn).map((call) => call());
  const cell = hostOf(nodes.near).node.cellAt("actors/model")!;
  await eventually(() => cell.mailboxLength === answers.length);
  await nodes.gate.open();
  assert.deepEqual(new Set(await Promise.all(answers)), new Set([1]));
});

test("a resolved reference keeps its instance during a restart", async () => {
  await using nodes = await twoReplicas();
  const refs = [await nodes.far.resolve("model"), await nodes.far.resolve("model")];
  await nodes.beginRestart();
  const answers = refs.map((ref) => ref.asType(Replica).number());
  await nodes.gate.open();
  assert.deepEqual((await Promise.all(answers)).sort(), [1, 2]);
});

test("an actor that ends during its restart leaves no mark", async () => {
  await using nodes = await twoReplicas();
  await nodes.beginRestart();
  nodes.near.kill("model");
  await nodes.untilUnmarked();
});

test("callers avoid an instance that restarts in a worker, also from a worker", async () => {
  await using nodes = await twoReplicas("worker");
  const caller = await nodes.near.spawnClass(Replica, { args: [0], placement: "worker" });
  await nodes.beginRestart();
  assert.deepEqual(await caller.askOthers(), [2, 2, 2, 2]);
  for (const call of callersOn(nodes.far)) assert.deepEqual(await answersOf(call), new Set([2]));
  await nodes.gate.open();
  await nodes.untilUnmarked();
  assert.deepEqual((await caller.askOthers()).sort(), [1, 1, 2, 2]);
}, { tier: "slow" });
