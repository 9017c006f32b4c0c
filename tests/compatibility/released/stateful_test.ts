/** Entities, jobs and gateways of the second release, with those of today. */

import assert from "node:assert/strict";
import { bucketKey } from "../../../lib/services/queue/bucket_name.ts";
import { rendezvousOwner } from "../../../lib/services/hosting/rendezvous.ts";
import * as pul from "../../../mod.ts";
import { eventually, runtime } from "../../harness.ts";
import { NatsProcess, whyNoNats } from "../../nats/nats_server.ts";
import { temporaryFolder } from "../../tools/temporary_folder.ts";
import { isLong } from "../../tools/test_length.ts";
import { type Release, test } from "./release.ts";
import { share, startStateful, takeTurns } from "./stateful_checks.ts";
import { StatefulHost, type Storage } from "./stateful_host.ts";

const PATIENT = { timeoutMs: 60_000 };

// Each check starts several processes. The short form runs it on Deno, mostly with one backend.
const BACKENDS = isLong || runtime === "deno" ? ["memory", "sqlite", "nats"] as const : [];

for (const backend of BACKENDS) {
  const whyNot = backend === "nats" ? whyNoNats : undefined;
  const run = (check: typeof takeTurns) => async () => {
    await using stack = new AsyncDisposableStack();
    const place = backend === "nats"
      ? { backendOptions: { servers: stack.use(await NatsProcess.start()).address } }
      : backend === "sqlite" && { storagePath: stack.use(await temporaryFolder()).path };
    await check("second", { backend, ...place }, stack);
  };
  if (isLong) {
    test(`the second release shares entities and jobs with today (${backend})`, run(share), whyNot);
  }
  if (isLong || backend === "sqlite") {
    test(`collections, cron and deletes ask for upgraded hosts (${backend})`, run(upgrade), whyNot);
  }
  if (backend === "memory" || (backend === "nats" && !isLong)) continue;
  test(`entities and jobs of the second release open whole (${backend})`, run(takeTurns), whyNot);
}

test("a cron timer asks for upgraded hosts, and the second release then leaves it alone", async () => {
  await using stack = new AsyncDisposableStack();
  const storage = {
    backend: "sqlite",
    storagePath: stack.use(await temporaryFolder()).path,
  } as const;
  const { host: release, addr } = await startStateful("second", storage, stack);
  await release.useEntities(0);
  const today = stack.use(await StatefulHost.start(storage, { seeds: [addr] }));
  const isRefused = async () => /cron timers.*upgrade node/.test(`${await today.setCronTimers()}`);
  await eventually(isRefused, PATIENT);
  await release.leave();
  assert.deepEqual(await today.setCronTimers(), []);
  await today.leave();
  const { host: after } = await startStateful("second", storage, stack);
  await assert.rejects(after.useEntities(1), /format 2, update this package/);
});

test("at an owner of the second release a job is postponed, and a rate limit asks for an upgrade", async () => {
  await using stack = new AsyncDisposableStack();
  const { host: release, addr } = await startStateful("second", { backend: "memory" }, stack);
  const warnings: string[] = [];
  const logger = { ...pul.silentLogger, warn: (message: string) => void warnings.push(message) };
  const { system } = stack.use(
    await StatefulHost.start({ backend: "memory" }, { seeds: [addr], logger }),
  );
  let writer: pul.QueueWriter;
  for (let index = 0;; index++) {
    writer = await system.queue.write(`q${index}`, { numBuckets: 1 });
    if ((await writer.stats()).buckets[0]?.nodeId !== system.nodeId) break;
  }
  await writer.put({ id: 1 });
  const [times, limited] = [[] as number[], [] as unknown[]];
  await system.queue.work(writer.queue, (_, job) => {
    if (times.push(performance.now()) === 1) job.postpone(300);
  }, { attempts: 1 });
  const rateLimit = { count: 1, perMs: 1_000 };
  await system.queue.work(writer.queue, ({ id }) => limited.push(id), { group: "g", rateLimit });
  const isRefused = () => /too old for rateLimit: upgrade/.test(warnings.join());
  await eventually(() => times.length === 2 && isRefused(), PATIENT);
  assert.ok(times[1]! - times[0]! > 290);
  assert.equal(limited.length, 0);
  await release.leave();
  await eventually(() => limited.length === 1, PATIENT);
});

test("a bucket moves to the second release while jobs are fetched ahead, and each runs once", async () => {
  await using stack = new AsyncDisposableStack();
  const storage = {
    backend: "sqlite",
    storagePath: stack.use(await temporaryFolder()).path,
  } as const;
  const seeds = [(await startStateful("second", storage, stack)).addr];
  const owner = stack.use(await StatefulHost.start(storage, { seeds }));
  const { system } = stack.use(await StatefulHost.start(storage, { seeds }));
  await eventually(
    () => [system, owner.system].every((one) => one.members().length === 3),
    PATIENT,
  );
  const nodes = system.members().map(({ nodeId }) => nodeId);
  const staying = nodes.filter((nodeId) => nodeId !== owner.system.nodeId);
  const queue = Array.from({ length: 500 }, (_, index) => `q${index}`).find((queue) => {
    const key = bucketKey({ queue, bucketId: 0 });
    return rendezvousOwner(key, nodes) === owner.system.nodeId &&
      rendezvousOwner(key, staying) !== system.nodeId;
  })!;
  const writer = await system.queue.write(queue, { ...storage, numBuckets: 1 });
  const records = Array.from({ length: 300 }, (_, id) => ({ id }));
  await writer.put(records);
  const runs: string[] = [];
  await system.queue.work(queue, ({ id }, { attempt }) => {
    runs.push(`${id}/${attempt}`);
    return id === 200 && owner.leave();
  }, { ...storage, concurrency: 4, leaseMs: 120_000 });
  await eventually(async () => (await writer.stats()).groups.workers?.lag === 0, PATIENT);
  assert.deepEqual(runs.toSorted(), records.map(({ id }) => `${id}/1`).sort());
  const release = staying.find((nodeId) => nodeId !== system.nodeId);
  assert.equal((await writer.stats()).buckets[0]?.nodeId, release);
});

/** What is new waits until the release has left. When that comes back, it damages nothing. */
async function upgrade(old: Release, storage: Storage, stack: AsyncDisposableStack): Promise<void> {
  const { timeoutMs } = PATIENT;
  const { host: release, addr } = await startStateful(old, storage, stack);
  await release.journals("visit", timeoutMs);
  const limits = { maxMessageBytes: 65_536 };
  const today = stack.use(await StatefulHost.start(storage, { seeds: [addr], limits }));
  const expect = (answers: string[], pattern: RegExp) =>
    answers.forEach((answer) => assert.match(answer, pattern));
  expect(await today.journals("visit", timeoutMs), /^2$/);
  await eventually(async () => {
    const refusals = await today.journals("grow", timeoutMs);
    expect(refusals, /^released$|(cron timers|stored collections).*0\.2\.0.*upgrade node/);
    return refusals.some((answer) => answer !== "released");
  }, PATIENT);
  expect(await today.journals("$delete", timeoutMs), /deletes.*0\.2\.0.*upgrade node/);
  expect(await release.journals("visit", timeoutMs), /^3$/);
  await release.leave();
  expect(await today.journals("visit", timeoutMs), /^4$/);
  expect(await today.journals("grow", timeoutMs), /^grown$/);

  const { host: again } = await startStateful(old, storage, stack, [today.system.addr!]);
  // On sqlite it cannot open the file, and in memory it does not get the keys with many items.
  await eventually(async () => {
    const answers = await again.journals("visit", 1_000);
    expect(answers, /^([5-9]|\d\d+)$|update this package|later version|Timeout/);
    const isRefused = answers.some((answer) => /update this package/.test(answer));
    return isRefused || (storage.backend === "sqlite" && answers.every(Number));
  }, PATIENT);
  await again.leave();
  const whole = ["0 pages, 1 timers", "2 pages, 0 timers", "20 pages, 0 timers"];
  const found = await today.journals("read", timeoutMs);
  assert.deepEqual(found, found.map((_, key) => whole[key % 3]));
}
