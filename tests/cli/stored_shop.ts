/** An app with data of every kind, and what `--storage` must show of it on any backend. */

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import * as pul from "../../mod.ts";
import { eventually } from "../harness.ts";
import { temporaryFolder } from "../tools/temporary_folder.ts";
import { inThisProcess } from "./running_command.ts";

/** The folder and the streams of this queue have only a hash of its name. */
const ODD_QUEUE = "Tenant.Mails";

class Cart {
  state = { reminders: 0 };
  items = pul.storedList<string>();
  add(item: string) {
    return this.items.push(item);
  }
  remindAt(at: number) {
    void pul.context().schedule<Cart>("remind", { at }).remind();
  }
  remind() {
    this.state.reminders++;
  }
}

/**
 * Runs the reading commands beside the app and after its end, and then starts it again.
 *
 * @param fingerprint Changes with every write to the storage.
 * @param reader The URL for the commands after the app's end.
 */
export async function expectReadable(
  storage: string,
  fingerprint: () => unknown,
  reader: () => string | Promise<string> = () => storage,
): Promise<void> {
  await using first = await startShop(storage);
  await fill(first);
  await expectShown(storage);
  // The app has kept its buckets and keys.
  await first.emails.put({ id: "next" });
  await eventually(() => first.sent.includes("next"));
  const remindAt = Date.now() + 1_000;
  await first.carts.at("bob").remindAt(remindAt);
  await first.system.shutdown();

  const url = await reader();
  await eventually(() => Date.now() > remindAt);
  const before = await fingerprint();
  await expectShown(url);
  assert.deepEqual(await fingerprint(), before);

  await using second = await startShop(storage);
  await second.orders.at("waits").send("approval", true);
  assert.equal(await second.orders.at("waits").result(), "packed");
}

async function startShop(storage: string) {
  const system = await pul.actorSystem({ storage, logger: pul.silentLogger });
  const carts = pul.entity(Cart, { name: "Cart", system });
  const packing = pul.workflow("packing", (run) => run.step("pack", () => "packed"), { system });
  const orders = pul.workflow("order", async (run, plan: string) => {
    if (plan === "fails") await run.step("pay", () => assert.fail("no funds"), { attempts: 1 });
    if (plan === "waits") await run.waitFor("approval");
    return await run.child("pack", packing);
  }, { system });
  const sent: unknown[] = [];
  const send = ({ id }: pul.QueueRecord) => id === "bad" ? assert.fail("bounced") : sent.push(id);
  await system.queue.work("emails", send, { attempts: 1 });
  const emails = await system.queue.write("emails");
  return { system, carts, orders, emails, sent, [Symbol.asyncDispose]: () => system.shutdown() };
}

async function fill(shop: Awaited<ReturnType<typeof startShop>>): Promise<void> {
  const { system, carts, orders, emails } = shop;
  await carts.at("ann").add("tea");
  await carts.at("bob").add("rice");
  for (const plan of ["ends", "fails", "waits"]) await orders.at(plan).start(plan);
  await emails.put([{ id: "good" }, { id: "bad" }]);
  await emails.put({ id: "later" }, { delayMs: 86_400_000 });
  await (await system.queue.write(ODD_QUEUE)).put({ id: "odd" });
  await (await system.queue.write("removed")).put({ id: "gone" });
  await system.queue.remove("removed");
  await eventually(async () => {
    const { done, failed, waiting } = await orders.counts();
    const { lag, dead } = (await emails.stats()).groups["workers"]!;
    return [done, failed, waiting, lag, dead].every((count) => count === 1);
  });
}

async function expectShown(url: string): Promise<void> {
  await using folder = await temporaryFolder();
  const pulsing = inThisProcess({ DATABASE_URL: url });
  const run = (line: string) => pulsing(`${line} --storage env:DATABASE_URL`);
  const first = async (line: string) => (await run(line).values())[0];

  const [cartClass, ...otherClasses] = await first("entity");
  assert.partialDeepStrictEqual(cartClass, { name: "Cart", hosts: 0, asleep: 2 });
  assert.deepEqual(otherClasses, []);
  assert.deepEqual(await run("entity Cart").values(), ["ann", "bob"]);
  assert.deepEqual((await first("entity Cart bob")).state, { reminders: 0 });
  assert.equal((await first("entity Cart ann --items items")).value, "tea");
  const file = `${folder.path}/carts`;
  assert.equal((await first(`entity Cart --export ${file}`)).entities, 2);
  await using copy = await pul.actorSystem({ storage: "memory", logger: pul.silentLogger });
  const carts = pul.entity(Cart, { name: "Cart", system: copy });
  await carts.import(readFileSync(file));
  assert.equal(await carts.at("ann").add("milk"), 2);

  assert.partialDeepStrictEqual(await first("workflow"), [
    { name: "order", runs: 3, hosts: 0, paused: 0 },
    { name: "packing", runs: 1 },
  ]);
  assert.equal((await first("workflow order --state failed")).id, "fails");
  assert.partialDeepStrictEqual(await first("workflow order --counts"), { done: 1, waiting: 1 });
  assert.equal((await first("workflow order ends")).result, "packed");
  assert.match((await first("workflow order fails")).error, /no funds/);
  assert.deepEqual((await first("workflow order waits")).waitingFor, ["approval"]);

  const groups = [{ name: "workers", delayed: 1, failed: 1 }];
  assert.partialDeepStrictEqual(await first("queue emails"), { groups });
  assert.match((await first("queue emails --failed"))[0].error.message, /bounced/);
  assert.deepEqual(await run(`queue ${ODD_QUEUE} --read`).values(), [{ id: "odd" }]);
  const queues: { name: string }[] = await first("queue");
  assert.deepEqual(queues.map(({ name }) => name).sort(), [ODD_QUEUE, "emails"]);
  assert.partialDeepStrictEqual(queues, [{ name: "emails", groups }]);

  assert.partialDeepStrictEqual(await first("status"), {
    entities: [{ name: "Cart", keys: 2 }],
    troubles: [{ subject: "queue emails" }, { subject: "workflow order", text: "1 run" }],
  });
  for (const line of ["entity Card", "workflow orders", "workflow order x", "queue removed"]) {
    await run(line).error(4);
  }
}
