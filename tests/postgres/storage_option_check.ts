/** The option `storage` with real servers. */

import assert from "node:assert/strict";
import { inspect } from "node:util";
import { PostgresClient } from "../../lib/databases/postgres/client.ts";
import { postgresOptions } from "../../lib/databases/postgres/options.ts";
import { StorageFailures } from "../../lib/base/platform/storage_failures.ts";
import { systemClock } from "../../lib/base/platform/clock.ts";
import { type LogEntry, loggerOf } from "../../lib/base/platform/logger.ts";
import * as pul from "../../mod.ts";
import { inThisProcess } from "../cli/running_command.ts";
import { expectPages } from "../cli/shelves.ts";
import { startSystem } from "../compatibility/released/package.ts";
import { eventually } from "../harness.ts";
import { NatsProcess, whyNoNats } from "../nats/nats_server.ts";
import { backendOfQueue, expectProgramRuns, QueueMaker, Tally } from "../system/storage_program.ts";
import { temporaryFolder } from "../tools/temporary_folder.ts";
import { test } from "./buckets.ts";
import { PASSWORD, urlOf, whyNoPostgres } from "./server.ts";

const WHY_NOT = whyNoPostgres ?? whyNoNats;
/** With so many buckets, both nodes own some. */
const SPREAD = { numBuckets: 16 };

const startNats = () =>
  NatsProcess.start(["-js"], `authorization { timeout: 60, user: app, password: "${PASSWORD}" }`);
const natsUrl = ({ address }: NatsProcess, password = PASSWORD) =>
  `nats://app:${encodeURIComponent(password)}@${address}`;

test(
  "the same program runs in memory, on SQLite, on PostgreSQL and on NATS",
  async ({ server }) => {
    await using folder = await temporaryFolder();
    await using nats = await startNats();
    await expectProgramRuns("memory", "memory");
    await expectProgramRuns(`sqlite:${folder.path}`, "sqlite");
    await expectProgramRuns(server.url, "postgres");
    await expectProgramRuns(natsUrl(nats), "nats");
  },
  WHY_NOT,
);

test(
  "a storage that refuses a node keeps it unready, and shows no password",
  async ({ server }) => {
    await using nats = await startNats();
    const wrong = `${PASSWORD}!`;
    const lacksTls = natsUrl(nats).replace("nats", "tls");
    for (
      const storage of [urlOf(server.address, "postgres", wrong), natsUrl(nats, wrong), lacksTls]
    ) {
      const logged: LogEntry[] = [];
      await using system = await startSystem({
        storage,
        logger: loggerOf((one) => logged.push(one)),
      });
      const tally = pul.entity(Tally, { name: "Tally", system }).at("a");
      await eventually(() => logged.some(({ message }) => message.includes("cannot be opened")));
      const error = await tally.add().catch((error) => error);
      assert.equal(error.kind, "storage-failed");
      const ready = await fetch(`http://${system.addr}/ready`);
      assert.equal(ready.status, 503);
      const reported = await inThisProcess({ PULSING_SEEDS: system.addr! })("status").values();
      const shown = inspect([logged, error, reported, system, await ready.text()], { depth: 20 });
      assert.ok(!shown.includes(PASSWORD.slice(0, 6)));
    }
  },
  WHY_NOT,
);

test("a node opens buckets with the password function of its own storage", async ({ server }) => {
  const backendOptions = { url: urlOf(server.address, "postgres", ""), password: () => PASSWORD };
  const storage = { backend: "postgres", backendOptions } as const;
  await using one = await startSystem({ storage });
  await using other = await startSystem({ storage, seeds: [one.addr!] });
  assert.equal(await backendOfQueue(other, "spread", SPREAD), "postgres");
  const maker = await other.spawnClass(QueueMaker, { placement: "worker" });
  assert.equal(await maker.make("of a thread"), "postgres");
});

test("the backendOptions of a queue are added to those of the storage", async ({ server }) => {
  await using nats = await startNats();
  const login = { url: urlOf(server.address, "postgres", ""), password: () => PASSWORD };
  const storages = {
    postgres: { backend: "postgres", backendOptions: login },
    nats: natsUrl(nats),
  } as const;
  const options = { ...SPREAD, backendOptions: { maxBytes: 1e7, retryForMs: 60_000 } };
  for (const [backend, storage] of Object.entries(storages)) {
    await using one = await startSystem({ storage });
    await using other = await startSystem({ storage, seeds: [one.addr!] });
    assert.equal(await backendOfQueue(one, "q", options), backend);
    assert.equal(await backendOfQueue(other, "q", options), backend);
    assert.equal(await backendOfQueue(other, "q"), backend);
  }
  await using system = await startSystem({ storage: storages.postgres });
  const withoutLogin = system.queue.write("own", {
    backendOptions: { url: login.url },
    signal: AbortSignal.timeout(20_000),
  });
  await assert.rejects(withoutLogin, { kind: "storage-failed" });
}, WHY_NOT);

/** Takes and finishes the due jobs of the queue "q", and returns their ids. */
async function drain(system: pul.ActorSystem): Promise<string[]> {
  await using reader = await system.queue.read("q", { group: "workers" });
  const jobs = await reader.take();
  await Promise.all(jobs.map((job) => job.ack()));
  return jobs.map(({ jobId }) => jobId);
}

test("a job stays removed after a restart, on PostgreSQL and on NATS", async ({ server }) => {
  await using nats = await startNats();
  for (const storage of [server.url, natsUrl(nats)]) {
    {
      await using system = await startSystem({ storage });
      const writer = await system.queue.write("q", { numBuckets: 1 });
      await writer.put({}, { jobId: "delayed", delayMs: 3_600_000 });
      assert.deepEqual(await drain(system), []);
      for (const jobId of ["unread", "kept"]) await writer.put({}, { jobId });
      for (const jobId of ["delayed", "unread"]) assert.equal(await writer.remove(jobId), true);
    }
    await using system = await startSystem({ storage });
    assert.deepEqual(await drain(system), ["kept"]);
    assert.equal((await system.queue.stats("q")).groups["workers"]?.lag, 0);
  }
}, WHY_NOT);

test("a read-only server is one outage, although it answers reads", async ({ server }) => {
  const logged: string[] = [];
  const logger = loggerOf(({ message }) => logged.push(message));
  const failures = new StorageFailures(systemClock);
  const node = { nodeId: "1".repeat(32), clock: systemClock, logger, failures };
  const client = new PostgresClient(postgresOptions({ url: server.url, retryForMs: 0 }), node);
  try {
    const write = (mode: string) =>
      client.write([[`SET TRANSACTION ${mode}`], ["CREATE TABLE public.written ()"]]);
    for (let count = 0; count < 3; count++) {
      await assert.rejects(write("READ ONLY"), /read-only/);
      await client.read(["SELECT 1"]);
    }
    assert.deepEqual(logged, ["no connection to PostgreSQL"]);
    assert.match(failures.troubles[0]!.error, /is read-only/);
    await write("READ WRITE");
    assert.deepEqual([logged.at(-1), failures.troubles], ["connected to PostgreSQL again", []]);
  } finally {
    await client.close();
  }
});

test("a queue stays on its server when a node with another storage takes it over", async () => {
  await using first = await startNats();
  await using second = await startNats();
  await using one = await startSystem({ storage: natsUrl(first) });
  const options = { ...SPREAD, backendOptions: { maxBytes: 1e7 } };
  await backendOfQueue(one, "q", SPREAD);
  await backendOfQueue(one, "limited", options);
  await using other = await startSystem({ storage: natsUrl(second), seeds: [one.addr!] });
  await using writer = await other.queue.write("q");
  await using limited = await other.queue.write("limited", options);
  await one.shutdown();
  assert.equal((await writer.stats()).records, 1);
  assert.equal((await limited.stats()).records, 1);
}, WHY_NOT);

test(
  "pulsing entity pages through lists and maps on PostgreSQL",
  ({ server }) => expectPages(server.url),
  whyNoPostgres,
);
