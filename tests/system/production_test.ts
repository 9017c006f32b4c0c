/** The option `production`, which demands a storage. */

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

test("in production, a declaration needs the system's storage or a backend of its own", async () => {
  await using system = await pul.actorSystem(PRODUCTION);
  const declare = (own: { backend?: "memory" }) => [
    () => pul.entity(Cart, { ...own, system, name: "Cart" }),
    () => pul.workflow("refund", () => {}, { ...own, system }),
    () => chat("support", answer, { ...own, system }),
    () => pul.rateLimit("mail", { count: 1, perMs: 1, ...own, system }),
  ];
  for (const one of declare({})) assert.throws(one, naming("PULSING_STORAGE"));
  for (const one of declare({ backend: "memory" })) await one()[Symbol.asyncDispose]();
});

test("production checks no handle by name, and no class of another system", async () => {
  await using _strict = await pul.actorSystem(PRODUCTION);
  await using system = await pul.actorSystem({ storage: "memory" });
  pul.entity("Cart");
  pul.workflow("refund");
  assert.equal(await pul.entity(Cart, { name: "Cart", system }).at("ann").add(), 1);
});

test("a start in production names all declarations before it that need a storage", async () => {
  const lines: string[] = [];
  await using child = new ChildProcess({
    command: await runtimeCommand(runtime),
    script: new URL("./production_program.ts", import.meta.url),
    onLine: (line) => lines.push(line),
  });
  await child.ended;
  const [first = "", mended, late = ""] = lines;
  for (const part of ['class "Cart"', 'workflow "refund"', 'chat "support"', 'limit "mail"']) {
    assert.ok(first.startsWith("TypeError") && first.includes(part), `${part} in ${lines}`);
  }
  assert.doesNotMatch(first, /chats?-support/, "a chat is named once, and not by its parts");
  assert.equal(mended, "started");
  assert.match(late, /^TypeError.*class "Late"/);
}, { tier: "slow" });

test("in production, a queue needs a storage, unless it has a backend of its own", async () => {
  await using system = await pul.actorSystem(PRODUCTION);
  const refusal = naming("PULSING_STORAGE");
  await assert.rejects(system.queue.work("mails", () => {}), refusal);
  await assert.rejects(system.queue.write("mails"), refusal);
  await assert.rejects(system.queue.read("mails"), refusal);
  await assert.rejects(system.queue.write("mails", { backendOptions: { size: 1 } }), refusal);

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
    if (storage === undefined) await assert.rejects(working, /PULSING_STORAGE/);
    else await working;
  }
});

test("pulsing run --production makes the checks", async () => {
  await using folder = await temporaryFolder();
  const module = `${folder.path}/main.ts`;
  const mod = new URL("../../mod.ts", import.meta.url);
  await writeFile(module, `import { workflow } from "${mod}"; workflow("refund", () => {});`);
  const pulsing = await asProcess(runtime);
  await using command = pulsing(["run", module, "--production", "--addr", "127.0.0.1:0"]);
  assert.notEqual(await command.code, 0);
  assert.match(command.stderr, /Cannot store workflow .*in production/);
});

test("pulsing run names its flag to a module that calls init with options", async () => {
  await using folder = await temporaryFolder();
  const module = `${folder.path}/main.ts`;
  const mod = new URL("../../mod.ts", import.meta.url);
  await writeFile(module, `import { init } from "${mod}"; await init({ production: true });`);
  const command = inThisProcess()(["run", module, "--addr", "127.0.0.1:0"]);
  assert.match((await command.error(1)).message, /--production/);
});
