/** Nodes of one cluster that do not all reach the same servers. */

import assert from "node:assert/strict";
import { cp } from "node:fs/promises";
import * as pul from "../../mod.ts";
import { eventually, skip, test } from "../harness.ts";
import { Counter, Nodes, PATIENT } from "../postgres/nodes.ts";
import { readAll } from "../queue/read_all.ts";
import { NatsProcess, whyNoNats } from "./nats_server.ts";
import { Relay } from "./relay.ts";

function storageAt(servers: string) {
  return { backend: "nats", backendOptions: { servers } } as const;
}

function natsTest(name: string, body: () => Promise<void>): void {
  if (whyNoNats === undefined) test(name, body, { needs: ["POSIX signals"], ...PATIENT });
  else skip(name, whyNoNats);
}

natsTest(
  "nats: a node on a copy of the server gets no keys while the original is served",
  async () => {
    await using original = await NatsProcess.start();
    await using copy = await NatsProcess.start();
    await using nodes = new Nodes();
    const host = (system: pul.ActorSystem, { address }: NatsProcess) =>
      pul.entity(Counter, { name: "Counter", ...storageAt(address), system });
    const Counters = host(await nodes.start(), original);
    const keys = Array.from({ length: 20 }, (_, n) => `key-${n}`);
    await Promise.all(keys.map((key) => Counters.at(key).add()));
    await Promise.all([original.signal("SIGINT"), copy.signal("SIGINT")]);
    await cp(`${original.path}/jetstream`, `${copy.path}/jetstream`, { recursive: true });
    await Promise.all([original.restart(), copy.restart()]);
    await Promise.all(keys.map((key) => Counters.at(key).add()));

    // A restart of the server does not make it a copy.
    await host(await nodes.join(), original).at("key-0").get();
    assert.deepEqual(nodes.warnings(/gets no keys/), []);
    host(await nodes.join(), copy);
    await nodes.untilWarned(/gets no keys/);
    for (const key of keys) assert.equal(await Counters.at(key).get(), 2);
  },
);

natsTest(
  "nats: a node that alone has lost the server gives its buckets to the others",
  async () => {
    await using server = await NatsProcess.start();
    await using nodes = new Nodes();
    const healthy = await nodes.start();
    const cut = await nodes.join();
    const options = { ...storageAt(server.address), numBuckets: 32 };
    const records = Array.from({ length: 64 }, (_, id) => ({ id }));
    await using route = new AsyncDisposableStack();
    const relay = route.use(await Relay.to(server.address));
    await cut.queue.write("orders", { ...options, ...storageAt(relay.address) });
    const writer = await healthy.queue.write("orders", options);
    await writer.put(records);
    await route.disposeAsync();
    await writer.put(records, PATIENT);
    await eventually(() => nodes.warnings(/gives its buckets to others/).length === 1);
    assert.equal((await readAll(await cut.queue.read("orders"))).length, 128);
  },
);

natsTest("nats: a node that alone has lost the server gives its keys to the others", async () => {
  await using server = await NatsProcess.start();
  await using nodes = new Nodes();
  await using route = new AsyncDisposableStack();
  const relay = route.use(await Relay.to(server.address));
  const healthy = await nodes.start();
  const cut = await nodes.join();
  const Counters = pul.entity(Counter, {
    name: "Counter",
    ...storageAt(server.address),
    system: healthy,
  });
  pul.entity(Counter, { name: "Counter", ...storageAt(relay.address), system: cut });
  await healthy.resolve("system/entities/Counter", { nodeId: cut.nodeId, ...PATIENT });
  await route.disposeAsync();
  await nodes.untilWarned(/gives its keys to others/);
  await Promise.all(Array.from({ length: 20 }, (_, n) => Counters.at(`key-${n}`).add()));
});
