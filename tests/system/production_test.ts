/** The option `production`, which turns unsafe defaults into errors. */

import assert from "node:assert/strict";
import { writeFile } from "node:fs/promises";
import { chat } from "../../lib/ai/mod.ts";
import { TestCluster } from "../../lib/testing/mod.ts";
import { ChildProcess, runtimeCommand } from "../../lib/testing/processes/child_process.ts";
import * as pul from "../../mod.ts";
import { asProcess, inThisProcess } from "../cli/running_command.ts";
import { runtime, test } from "../harness.ts";
import { temporaryFolder } from "../tools/temporary_folder.ts";
import { QueueMaker } from "./storage_program.ts";

const PRODUCTION = { production: true, shutdownOnSignal: false, logger: pul.silentLogger };
const answer = () => "hello";

class Cart {
  state = { items: 0 };
  add() {
    return ++this.state.items;
  }
}

const naming = (text: string) => (error: unknown) =>
  error instanceof TypeError && error.message.includes(text);

test("in production, a declaration without its name or version throws, and is not hosted", async () => {
  await using system = await pul.actorSystem({ ...PRODUCTION, storage: "memory" });
  assert.throws(() => pul.entity(Cart, { system }), naming('name: "Cart"'));
  assert.throws(() => pul.workflow("refund", () => {}, { system }), naming("version: 1"));
  assert.throws(() => chat("support", answer, { system }), naming('chat "support"'));
  assert.deepEqual(system.allNamedActors().filter(({ path }) => /Cart|refund/.test(path)), []);

  assert.equal(await pul.entity(Cart, { system, name: "Cart" }).at("ann").add(), 1);
  const run = pul.workflow("refund", () => "paid", { system, version: 1 }).at("a");
  await run.start();
  assert.equal(await run.result(), "paid");
  await using _support = chat("support", answer, { system, version: 1 });
});

test("in production, a declaration needs the system's storage or a backend of its own", async () => {
  await using system = await pul.actorSystem(PRODUCTION);
  const declare = (own: { backend?: "memory" }) => [
    () => pul.entity(Cart, { ...own, system, name: "Cart" }),
    () => pul.workflow("refund", () => {}, { ...own, system, version: 1 }),
    () => chat("support", answer, { ...own, system, version: 1 }),
  ];
  for (const one of declare({})) assert.throws(one, naming("PULSING_STORAGE"));
  for (const one of declare({ backend: "memory" })) await one()[Symbol.asyncDispose]();
});

test("production checks no handle by name, and no class of another system", async () => {
  await using _strict = await pul.actorSystem(PRODUCTION);
  await using system = await pul.actorSystem({ logger: pul.silentLogger });
  pul.entity("Cart");
  pul.workflow("refund");
  assert.equal(await pul.entity(Cart, { system }).at("ann").add(), 1);
});

test("a start in production lists all that the declarations before it lack", async () => {
  const lines: string[] = [];
  await using child = new ChildProcess({
    command: await runtimeCommand(runtime),
    script: new URL("./production_program.ts", import.meta.url),
    onLine: (line) => lines.push(line),
  });
  await child.ended;
  const [first = "", mended, late = ""] = lines;
  for (const part of ['name: "Cart"', 'workflow "refund"', 'chat "support"', "PULSING_STORAGE"]) {
    assert.ok(first.startsWith("TypeError") && first.includes(part), `${part} in ${lines}`);
  }
  assert.doesNotMatch(first, /mail|chats?-support/, "the runtime's own classes are exempt");
  assert.equal(mended, "started");
  assert.match(late, /^TypeError.*name: "Late"/);
}, { tier: "slow" });

test("in production, jobs need a storage, and plain records do not", async () => {
  await using system = await pul.actorSystem(PRODUCTION);
  const refusal = naming("PULSING_STORAGE");
  await assert.rejects(system.queue.work("mails", () => {}), refusal);
  const writer = await system.queue.write("mails");
  await writer.put({ id: 1 });
  await assert.rejects(writer.put({}, { jobId: "a" }), refusal);
  await assert.rejects(writer.put({}, { delayMs: 1 }), refusal);
  await assert.rejects(system.queue.work("mails", () => {}), refusal);
  await assert.rejects((await system.queue.read("mails", { group: "g" })).take(), refusal);
  assert.equal((await writer.stats()).records, 1);

  await (await system.queue.write("chosen", { backend: "memory" })).put({}, { jobId: "a" });
  await new Promise((resolve, reject) => system.queue.work("chosen", resolve).catch(reject));
});

test("in production, the jobs of a worker thread need a storage too", async () => {
  await using system = await pul.actorSystem(PRODUCTION);
  const maker = await system.spawnClass(QueueMaker, { placement: "worker" });
  await assert.rejects(maker.putJob("mails"), /PULSING_STORAGE/);
});

test("a visitor in production uses the storage of the members for jobs, and needs one", async () => {
  for (const storage of ["memory", undefined]) {
    await using cluster = await TestCluster.start(1, {
      production: true,
      configure: (options, index) => index === 0 ? { ...options, storage } : options,
    });
    const { system } = await cluster.add({ isVisitor: true });
    const working = system.queue.work("mails", () => {});
    if (storage === undefined) await assert.rejects(working, naming("PULSING_STORAGE"));
    else await working;
  }
});

test("pulsing run --production makes the checks", async () => {
  await using folder = await temporaryFolder();
  const module = `${folder.path}/main.ts`;
  const mod = new URL("../../mod.ts", import.meta.url);
  await writeFile(module, `import { workflow } from "${mod}"; workflow("unversioned", () => {});`);
  const pulsing = await asProcess(runtime);
  await using command = pulsing(["run", module, "--production", "--addr", "127.0.0.1:0"]);
  assert.notEqual(await command.code, 0);
  assert.match(command.stderr, /Cannot run in production.*version: 1/);
});

test("pulsing run names its flag to a module that calls init with options", async () => {
  await using folder = await temporaryFolder();
  const module = `${folder.path}/main.ts`;
  const mod = new URL("../../mod.ts", import.meta.url);
  await writeFile(module, `import { init } from "${mod}"; await init({ production: true });`);
  const command = inThisProcess()(["run", module, "--addr", "127.0.0.1:0"]);
  assert.match((await command.error(1)).message, /--production/);
});
