/** Runs on a NATS server: finding them, the size of their values, their children and their limits. */

import assert from "node:assert/strict";
import * as pul from "../../mod.ts";
import { checkChat } from "../ai/chat/storage_rules.ts";
import { checkBulk } from "../cli/bulk_rules.ts";
import { skip, test as testAnywhere } from "../harness.ts";
import { checkAppends } from "../workflow/append_rules.ts";
import { checkBulkCalls } from "../workflow/bulk_call_rules.ts";
import { checkFinding, checkValues, startNode } from "../workflow/finding_rules.ts";
import { pause } from "../workflow/rig.ts";
import { NatsProcess, whyNoNats } from "./nats_server.ts";

function test(name: string, body: (server: NatsProcess) => Promise<void>): void {
  if (whyNoNats) return skip(name, whyNoNats);
  testAnywhere(name, async () => {
    await using server = await NatsProcess.start();
    await body(server);
  });
}

function storageAt({ address: servers }: NatsProcess) {
  return { backend: "nats", backendOptions: { servers } } as const;
}

test("nats: runs are found by a scan, and their values may be as large as the server allows", async (usual) => {
  await using large = await NatsProcess.start(["-js"], "max_payload: 4MB");
  await checkFinding(storageAt(usual));
  await checkBulk(storageAt(large));
  await checkValues(storageAt(usual), 1_000_000, 1_048_576);
  await checkValues(storageAt(large), 4_000_000, 4 * 1_048_576);
});

test("nats: a bulk call changes one tenant and no other, from any node", async (server) => {
  await checkBulkCalls(storageAt(server));
});

test("nats: a step that only appends stores what a transaction would", async (server) => {
  await checkAppends(storageAt(server));
});

test("nats: replicas share a chat, which refuses a photo above max_payload", async (server) => {
  await checkChat(`nats://${server.address}`, 413);
});

test("nats: children keep to their limits, and their queue outlives its node", async (server) => {
  const names = Array.from({ length: 12 }, (_, n) => `${"ab"[n % 2]}${n}`);
  const begun: string[] = [];
  const running = new Set<string>();
  const work = async (name: string) => {
    begun.push(name);
    running.add(name);
    assert.ok(running.size <= 3);
    assert.ok([...running].filter((other) => other[0] === name[0]).length <= 2);
    await pause(20);
    running.delete(name);
    return name;
  };
  const declare = (system: pul.ActorSystem, slots: number) => {
    const options = { ...storageAt(server), system };
    const Kid = pul.workflow(
      "kid",
      (run, name: string) => run.step("work", () => work(name), { attempts: 1 }),
      { ...options, concurrency: { key: (_id, name) => name[0]!, perKey: () => slots, total: 3 } },
    );
    const askAll = (run: pul.WorkflowContext) =>
      Promise.all(names.map((name) => run.child("ask", Kid, { args: [name] })));
    return { Kid, parent: pul.workflow("parent", askAll, options).at("r") };
  };
  {
    await using system = await startNode();
    const { Kid, parent } = declare(system, 0);
    await parent.start();
    for await (const { index } of parent.output()) if (index === names.length - 1) break;
    assert.equal((await Kid.counts()).queued, names.length);
  }
  await using system = await startNode();
  const { Kid, parent } = declare(system, 2);
  assert.deepEqual(await parent.result(), names);
  assert.deepEqual(begun.toSorted(), names.toSorted());
  assert.equal((await Kid.counts()).done, names.length);
});

test("nats: a value that only the storage of a parent or of its child takes fails that child", async (server) => {
  await using system = await startNode();
  const onNats = { ...storageAt(server), system };
  const inMemory = { backend: "memory", system } as const;
  const photo = new Uint8Array(2_000_000);
  const Large = pul.workflow("large", () => photo, inMemory);
  const Small = pul.workflow("small", (_run, _photo: Uint8Array) => {}, onNats);
  const getting = pul.workflow("get", (run) => run.child("ask", Large), onNats).at("r");
  const give = (run: pul.WorkflowContext) => run.child("ask", Small, { args: [photo] });
  const giving = pul.workflow("give", give, inMemory).at("r");
  await getting.start();
  await assert.rejects(getting.result(), { kind: "limit-exceeded", message: /result of child/ });
  await giving.start();
  await assert.rejects(giving.result(), { kind: "limit-exceeded", message: /arguments of run/ });
});

test("nats: a child's error loses its stack if only the child's storage has room for it", async (server) => {
  await using system = await startNode();
  const Kid = pul.workflow("kid", (_run, length: number) => {
    const stack = `Error${"\n    at pay (/app/main.ts:3:4)".repeat(100)}`;
    throw Object.assign(new Error("x".repeat(length)), { stack });
  }, { backend: "memory", system });
  const parent = pul.workflow("parent", async (run) => {
    const errorOf = (length: number) => run.child("ask", Kid, { args: [length] }).catch(Object);
    const limit = Number(/exceed (\d+)/.exec((await errorOf(2_000_000)).message)?.[1]);
    const errors = [await errorOf(1), await errorOf(limit - 100)];
    return errors.map(({ stack }) => /^Error: x+(\n {4}at pay)?/.exec(stack)![1] !== undefined);
  }, { ...storageAt(server), system }).at("r");
  await parent.start();
  assert.deepEqual(await parent.result(), [true, false]);
});
