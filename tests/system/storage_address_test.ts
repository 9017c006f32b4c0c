/** What `addr: "storage"` and `seeds: ["storage"]` refuse, before they use a database. */

import assert from "node:assert/strict";
import { withVariables } from "../../lib/actors/system/options/environment_options.ts";
import * as pul from "../../mod.ts";
import { inThisProcess } from "../cli/running_command.ts";
import { test } from "../harness.ts";

const storage = "postgresql://app:secret@127.0.0.1:1/app";

test('the address "storage" needs PostgreSQL, and says what it has found', async () => {
  for (const way of [{ addr: "storage" }, { seeds: ["storage"] }]) {
    await assert.rejects(pul.actorSystem(way), /TypeError: .*needs PostgreSQL.*none is set/);
    await assert.rejects(pul.actorSystem({ ...way, storage: "sqlite:./data" }), /it is "sqlite"/);
  }
});

test('the address "storage" refuses options that need a port, or name another way', async () => {
  const others: pul.InitOptions = {
    advertise: "10.0.0.1:7700",
    discovery: storage,
    meetingPoint: { join: () => Promise.reject(new Error("not called")) },
    headAddr: "10.0.0.1:7700",
    isHeadNode: true,
    transport: "websocket",
    http: () => new Response(),
    metricsToken: "token",
    joinTimeoutMs: 0,
    seeds: ["10.0.0.1:7700"],
  };
  for (const [name, value] of Object.entries(others)) {
    const message = new RegExp(`^Cannot use the address "storage": .*"${name}"`);
    const starting = pul.actorSystem({ addr: "storage", storage, [name]: value });
    await assert.rejects(starting, { name: "TypeError", message });
  }
});

test("a node with a port cannot join through the storage", async () => {
  const starting = pul.actorSystem({ addr: "127.0.0.1:0", seeds: ["storage"], storage });
  await assert.rejects(starting, /nodes with a port cannot join/);
});

test('PULSING_ADDR and PULSING_SEEDS take "storage"', () => {
  const environment = new Map([["PULSING_ADDR", " storage\n"], ["PULSING_SEEDS", "storage"]]);
  const { addr, seeds } = withVariables({ environment });
  assert.deepEqual({ addr, seeds }, { addr: "storage", seeds: ["storage"] });
});

test('pulsing router says why it cannot use the address "storage"', async () => {
  const pulsing = inThisProcess({ PULSING_ADDR: "storage", PULSING_STORAGE: storage });
  assert.match((await pulsing("router").error(2)).message, /the router needs a port/);
});

test("a storage's URL in place of an address is refused without its password", async () => {
  const errors = [
    await inThisProcess()(["status", "--seed", storage]).error(2),
    await inThisProcess({ PULSING_ADDR: storage })("status").error(2),
    await pul.actorSystem({ addr: storage }).catch((error) => error),
  ];
  for (const { message } of errors) assert.match(message, /"storage"/);
  errors.push(await pul.actorSystem({ seeds: ["nats://app:secret@host"] }).catch((error) => error));
  errors.push(await inThisProcess({ PULSING_SEEDS: "db://a/?pass=secret" })("status").error(2));
  for (const { message } of errors) assert.doesNotMatch(message, /secret/);
});
