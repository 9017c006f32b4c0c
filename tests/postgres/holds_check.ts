/** Holds with real servers. */

import assert from "node:assert/strict";
import { NatsClient } from "../../lib/nats/client.ts";
import { natsOptions } from "../../lib/nats/options.ts";
import * as pul from "../../mod.ts";
import { inThisProcess } from "../cli/running_command.ts";
import { eventually } from "../harness.ts";
import { NatsProcess, whyNoNats } from "../nats/nats_server.ts";
import { allOf, App, pause, runAt } from "../system/holds/app.ts";
import { test } from "./buckets.ts";
import { Endpoint } from "./endpoint.ts";

const start = (storage: string) => pul.actorSystem({ storage, logger: pul.silentLogger });

/** Holds through a replica, restarts the app, and resumes through `--storage`. */
async function expectHoldLasts(storage: string): Promise<void> {
  const app = new App();
  {
    await using system = await start(storage);
    await app.start(system);
    await runAt(system, "order", "first").status();
    await using replica = await start(storage);
    await replica.hold();
    await app.feed(system, "a");
    await pause(1_500);
  }
  await using system = await start(storage);
  await app.start(system);
  assert.deepEqual((await runAt(system, "order", "a").status()).steps, []);
  const pulsing = inThisProcess({ PULSING_STORAGE: storage });
  assert.match(await pulsing("status --storage env --text").text(), /^Held: all work$/m);
  await pause(1_500);
  assert.deepEqual(app.take(), []);
  await pulsing("resume --storage env").values();
  await eventually(() => app.begun.length === allOf("a").length, { timeoutMs: 20_000 });
  assert.deepEqual(app.take(), allOf("a"));
}

test("postgres: a hold reaches replicas and outlasts a restart", async ({ server }) => {
  await expectHoldLasts(server.url);
});

test(
  "nats: a hold reaches replicas and outlasts a restart, and only it makes a stream",
  async () => {
    await using nats = await NatsProcess.start(["-js"]);
    const storage = `nats://${nats.address}`;
    {
      await using system = await start(storage);
      await system.resume();
    }
    const client = await NatsClient.connect(
      natsOptions({ servers: [nats.address] }),
      pul.systemClock,
    );
    const { streams } = await client.manager.getAccountInfo().finally(() => client.close());
    assert.equal(streams, 0);
    await expectHoldLasts(storage);
  },
  whyNoNats,
);

test("postgres: a node without holds asks about them only in its heartbeat", async ({ server }) => {
  await using endpoint = await Endpoint.to(server);
  await using system = await start(endpoint.url);
  await new App().start(system);
  await runAt(system, "order", "a").status();
  await system.hold({ queue: "emails" });
  await system.resume();
  await pause(2_000);
  endpoint.requests.length = 0;
  await pause(5_000);
  const others = endpoint.requests.filter((request) => !request.includes(".nodes"));
  assert.deepEqual(others.filter((request) => request.includes("pulsing-holds")), []);
  assert.ok(endpoint.requests.some((request) => request.includes("pulsing-holds")));
});
