/** The classes of real libraries need one declaration each, and outlast restarts and copies. */

import assert from "node:assert/strict";
import { ObjectId } from "bson";
import dayjs from "dayjs";
import { Decimal } from "decimal.js";
import { ownRuntime } from "../../lib/testing/processes/child_process.ts";
import * as pul from "../../mod.ts";
import { asProcess } from "../cli/running_command.ts";
import { eventually, test } from "../harness.ts";
import { temporaryFolder } from "../tools/temporary_folder.ts";
import { start } from "./shop.ts";

pul.valueClass(ObjectId, {
  name: "ObjectId",
  toData: (id) => id.toHexString(),
  fromData: (hex) => new ObjectId(hex),
});
pul.valueClass(Decimal, {
  name: "Decimal",
  toData: (decimal) => decimal.toJSON(),
  fromData: (digits) => new Decimal(digits),
});
// `dayjs.Dayjs` exists only as a type. The function has the prototype of its results.
pul.valueClass(dayjs, {
  name: "Dayjs",
  toData: (day: dayjs.Dayjs) => day.valueOf(),
  fromData: (ms) => dayjs(ms),
});

interface Order {
  readonly id: ObjectId;
  readonly price: Decimal;
  readonly at: dayjs.Dayjs;
}

const ORDER: Order = {
  id: new ObjectId("65f1c0de0123456789abcdef"),
  price: new Decimal("1234567890.12345678901234567890123"),
  at: dayjs("2026-03-01T12:30:45.678Z"),
};

class Ledger {
  state: { last?: Order } = {};
  orders = pul.storedList<Order>();
  byId = pul.storedMap<Order>();
  add(order: Order) {
    this.state.last = order;
    this.orders.push(order);
    this.byId.set(order.id.toHexString(), order);
  }
  async read(id: ObjectId) {
    return [this.state.last, ...await this.orders.slice(), await this.byId.get(id.toHexString())];
  }
}

test("ObjectId, Decimal and dayjs come back as themselves after a restart", async () => {
  await using folder = await temporaryFolder();
  const storage = `sqlite:${folder.path}`;
  await fill(storage);
  await using system = await start(storage);
  await expectEntityAndRun(system);
  await expectJob(system);
});

test(
  "a backup and a restore without the declarations keep ObjectId, Decimal and dayjs",
  async () => {
    await using folder = await temporaryFolder();
    const [source, copy] = [`sqlite:${folder.path}/source`, `sqlite:${folder.path}/copy`];
    const file = `${folder.path}/app.backup`;
    await fill(source);
    const pulsing = await asProcess(ownRuntime);
    await pulsing(["backup", file, "--storage", source]).values();
    await pulsing(["restore", file, "--storage", copy]).values();
    await using system = await start(copy);
    await system.resume();
    await expectEntityAndRun(system);
    await expectJob(system);
  },
  { tier: "slow" },
);

test(
  "an export and an import without the declarations keep ObjectId, Decimal and dayjs",
  async () => {
    await using folder = await temporaryFolder();
    const source = `sqlite:${folder.path}/source`;
    await fill(source);
    await using system = await start(`sqlite:${folder.path}/copy`, { addr: "127.0.0.1:0" });
    const app = declareApp(system);
    const pulsing = await asProcess(ownRuntime);
    await Promise.all(["Ledger", "workflow-sale"].map(async (cls) => {
      const file = `${folder.path}/${cls}.export`;
      await pulsing(["entity", cls, "--export", file, "--storage", source]).values();
      await pulsing(["entity", cls, "--import", file, "--seed", system.addr!]).values();
    }));
    await expectEntityAndRun(system, app);
  },
  { tier: "slow" },
);

function declareApp(system: pul.ActorSystem) {
  const steps: string[] = [];
  const sales = pul.workflow("sale", async (run, order: Order) => {
    const found = await run.step("find", () => {
      steps.push("find");
      return order;
    });
    await run.waitFor("approval");
    return [order, found];
  }, { system });
  return {
    steps,
    ledger: pul.entity(Ledger, { name: "Ledger", system }).at("a"),
    sale: sales.at("a"),
  };
}

/** Leaves the order in an entity, in a run that waits, and in a job. */
async function fill(storage: string): Promise<void> {
  await using system = await start(storage);
  const { ledger, sale } = declareApp(system);
  await ledger.add(ORDER);
  await sale.start(ORDER);
  await eventually(async () => (await sale.status()).state === "waiting");
  await using writer = await system.queue.write<{ order: Order }>("orders", { numBuckets: 1 });
  await writer.put({ order: ORDER });
}

async function expectEntityAndRun(system: pul.ActorSystem, app = declareApp(system)) {
  assert.deepEqual(await app.ledger.read(ORDER.id), [ORDER, ORDER, ORDER]);
  await app.sale.send("approval", true);
  assert.deepEqual(await app.sale.result(), [ORDER, ORDER]);
  assert.deepEqual(app.steps, []);
}

async function expectJob(system: pul.ActorSystem): Promise<void> {
  const job = Promise.withResolvers<{ order: Order }>();
  await using _worker = await system.queue.work<{ order: Order }>("orders", job.resolve);
  const { order } = await job.promise;
  assert.deepEqual(order, ORDER);
  assert.ok(order.id.equals(ORDER.id) && order.price.eq(ORDER.price) && order.at.isSame(ORDER.at));
}
