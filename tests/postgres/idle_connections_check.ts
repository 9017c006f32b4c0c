/** A pool closes the connections that it does not use. */

import assert from "node:assert/strict";
import type { NodeId } from "../../lib/base/address.ts";
import { PostgresClient } from "../../lib/databases/postgres/client.ts";
import { postgresOptions } from "../../lib/databases/postgres/options.ts";
import { PostgresPacketTable } from "../../lib/databases/postgres/packet_table.ts";
import { ManualClock } from "../../lib/testing/mod.ts";
import * as pul from "../../mod.ts";
import { eventually } from "../harness.ts";
import { isLong } from "../tools/test_length.ts";
import { test } from "./buckets.ts";
import { Counter, Nodes, PATIENT } from "./nodes.ts";
import type { PostgresProcess } from "./server.ts";

function nodeWith(clock: ManualClock, name: string) {
  return { nodeId: name as NodeId, clock, logger: pul.silentLogger };
}

/** The server's processes for the connections whose `application_name` begins with "app". */
async function sessionsOn(server: PostgresProcess): Promise<unknown[]> {
  const rows = await server.sql(
    "SELECT pid FROM pg_stat_activity WHERE application_name LIKE 'app%' ORDER BY pid",
  );
  return rows.map(({ pid }) => pid);
}

async function untilSessions(server: PostgresProcess, count: number): Promise<void> {
  await eventually(async () => (await sessionsOn(server)).length === count, {
    ...PATIENT,
    what: `${count} connections`,
  });
}

test("idle: a pool closes all but one connection after 10 s, also under a request a second", async ({ server }) => {
  const clock = new ManualClock();
  const options = postgresOptions({ url: `${server.url}?application_name=app` });
  const client = new PostgresClient(options, nodeWith(clock, "one"));
  const burst = () => Promise.all([1, 2, 3, 4].map(() => client.read(["SELECT 1"])));
  try {
    for (const isPolling of [true, false]) {
      await burst();
      for (let seconds = 0; seconds < 10; seconds++) {
        if (isPolling) await client.read(["SELECT 1"]);
        assert.equal((await sessionsOn(server)).length, 4);
        await clock.advance(1_000);
      }
      await untilSessions(server, 1);
    }
    const last = await sessionsOn(server);
    await clock.advance(3_600_000);
    await client.read(["SELECT 1"]);
    assert.deepEqual(await sessionsOn(server), last);
    await burst();
  } finally {
    await client.close();
  }
  assert.equal(clock.pendingTimers, 0);
  assert.doesNotMatch(server.log, /unexpected EOF|reset by peer/);
});

test("idle: the connection of links keeps listening, however long it is unused", async ({ server }) => {
  const clock = new ManualClock();
  const options = postgresOptions({ url: `${server.url}?application_name=app` });
  let notifications = 0;
  const table = new PostgresPacketTable(options, nodeWith(clock, "a"), "a", () => notifications++);
  try {
    await table.exchange([], []);
    assert.equal((await table.exchange([], [])).isListening, true);
    const sessions = await sessionsOn(server);
    await clock.advance(3_600_000);
    await server.sql("NOTIFY a");
    await eventually(() => notifications === 1, PATIENT);
    assert.deepEqual(await sessionsOn(server), sessions);
  } finally {
    await table.close();
  }
});

if (isLong) {
  test("idle: two instances with entities, workflows and jobs go back to two connections each", async ({ server }) => {
    await using nodes = new Nodes();
    const storage = `${server.url}?application_name=app`;
    const uses = [];
    for (const _ of ["one", "two"]) {
      const system = await nodes.start({ addr: "storage", storage });
      const flows = ["order", "refund", "report", "mail"].map((name) =>
        pul.workflow(name, (run) => run.step("do", () => 1), { version: 1, keepMs: 1e6, system })
      );
      const Counters = pul.entity(Counter, { name: "Counter", system });
      const mails = await system.queue.write("mails");
      await system.queue.work("mails", () => {});
      uses.push(() =>
        Promise.all([...flows, ...flows].map(async (Flow) => {
          const id = crypto.randomUUID();
          await Promise.all([Flow.at(id).start(), Counters.at(id).add(), mails.put({ id })]);
          await Flow.at(id).result();
        }))
      );
    }
    await Promise.all(uses.map((use) => use()));
    assert.ok((await sessionsOn(server)).length > 6);
    await untilSessions(server, 4);
    await Promise.all(uses.map((use) => use()));
  });
}
