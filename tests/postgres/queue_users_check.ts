/** Queues and jobs in PostgreSQL, as users and operators see them. */

import assert from "node:assert/strict";
import { inspect } from "node:util";
import { type LogEntry, loggerOf } from "../../lib/base/platform/logger.ts";
import * as pul from "../../mod.ts";
import { inThisProcess } from "../cli/running_command.ts";
import { eventually } from "../harness.ts";
import { refusal } from "../nats/refusal.ts";
import { readAll } from "../queue/read_all.ts";
import { test } from "./buckets.ts";
import { PASSWORD, urlOf } from "./server.ts";

/** The part of the password that a URL does not encode. */
const SECRET = PASSWORD.slice(0, 6);

const storedAt = (url: string) => ({ backend: "postgres", backendOptions: { url }, numBuckets: 2 });

test("ids, delays and dead letters outlive their node and a crash", async ({ server }) => {
  const options = storedAt(server.url);
  {
    await using system = await pul.actorSystem({ storage: "memory", logger: pul.silentLogger });
    const writer = await system.queue.write("mail", options);
    await writer.put({ id: "bad" }, { jobId: "once" });
    await writer.put({ id: "later" }, { delayMs: 3_600_000 });
    const reader = await system.queue.read("mail", { group: "workers", attempts: 1 });
    const [job] = await reader.take({ wait: true });
    await job!.fail(new Error("no such address"));
  }
  await server.restart();
  await using system = await pul.actorSystem({ storage: "memory", addr: "127.0.0.1:0" });
  const writer = await system.queue.write("mail", options);
  await writer.put({ id: "bad" }, { jobId: "once" });
  const reader = await system.queue.read("mail", { group: "workers" });
  assert.deepEqual(await reader.take(), []);

  const pulsing = inThisProcess({ PULSING_SEEDS: system.addr! });
  await pulsing(["queue", "mail", "--put", '{"id":"new"}']).values();
  const shown = [];
  for (const line of ["queue", "queue mail", "queue mail --failed", "queue mail --read"]) {
    shown.push(await pulsing(line).values());
  }
  assert.deepEqual([shown[1]![0].backend, shown[3]!.length], ["postgres", 3]);
  assert.match(JSON.stringify(shown[2]), /no such address/);
  assert.ok(!JSON.stringify(shown).includes(SECRET));
});

test("puts and jobs go on over a crash of the server", async ({ server }) => {
  const logged: LogEntry[] = [];
  await using system = await pul.actorSystem({
    storage: "memory",
    logger: loggerOf((entry) => logged.push(entry)),
  });
  const writer = await system.queue.write("work", storedAt(server.url));
  const done = new Set<unknown>();
  await system.queue.work("work", ({ id }) => void done.add(id));
  const put = async (from: number) => {
    for (let id = from; id < from + 50; id++) await writer.put({ id }, { timeoutMs: 120_000 });
  };
  await put(0);
  await server.kill();
  await Promise.all([put(50), server.restart()]);
  await eventually(() => done.size === 100, { timeoutMs: 120_000 });
  const reader = await system.queue.read("work");
  assert.equal((await readAll(reader)).length, 100);
  assert.ok(logged.some(({ message }) => message === "no connection to PostgreSQL"));
  assert.ok(!inspect(logged, { depth: 9 }).includes(SECRET));
});

test("a shutdown while the server is away leaves nothing running", async ({ server }) => {
  const logged: LogEntry[] = [];
  const system = await pul.actorSystem({
    storage: "memory",
    logger: loggerOf((entry) => logged.push(entry)),
    limits: { shutdownTimeoutMs: 500 },
  });
  const writer = await system.queue.write("work", storedAt(server.url));
  await writer.put({ id: 1 });
  await server.kill();
  const refused = assert.rejects(writer.put({ id: 1 }));
  await eventually(() => logged.some(({ message }) => message === "no connection to PostgreSQL"));
  await system.shutdown();
  await refused;
});

test("a role needs no right to create the tables once they exist", async ({ server }) => {
  await server.sql("CREATE ROLE app LOGIN PASSWORD 'app'");
  const options = storedAt(urlOf(server.address, "app", "app"));
  await using system = await pul.actorSystem({ storage: "memory" });
  await refusal("storage-failed", ["pulsing sql"], () => system.queue.write("q", options));
  await system.queue.write("first", storedAt(server.url));
  await server.sql(
    "GRANT USAGE ON SCHEMA pulsing TO app",
    "GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA pulsing TO app",
  );
  {
    await using writer = await system.queue.write("q", options);
    await writer.put({ id: 1 }, { jobId: "a" });
  }
  await system.queue.remove("q");
  const left = "SELECT id FROM pulsing.queue_buckets WHERE queue <> 'first'";
  assert.deepEqual(await server.sql(left), []);
});
