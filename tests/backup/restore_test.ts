import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { gzipSync } from "node:zlib";
import { BACKUP_FORMAT } from "../../lib/operations/backup/backup_format.ts";
import { RestoreMark, RestoreTarget } from "../../lib/operations/backup/restoring.ts";
import { FrameWriter } from "../../lib/services/entity/export/frames.ts";
import { RecordCodec } from "../../lib/services/entity/storage/record_codec.ts";
import { NodeHolds } from "../../lib/actors/holds/node_holds.ts";
import { hostOf } from "../../lib/actors/node/services/service_host.ts";
import { ownRuntime } from "../../lib/testing/processes/child_process.ts";
import { systemClock } from "../../lib/base/platform/clock.ts";
import * as pul from "../../mod.ts";
import { eventually, test } from "../harness.ts";
import { Tally } from "../system/storage_program.ts";
import { startScript } from "../tools/other_runtime.ts";
import { temporaryFolder } from "../tools/temporary_folder.ts";
import { bytesOf, expectRestores, expectRetry, Shop, start } from "./shop.ts";

/** Made by version 0.5.0. Never write it again: every later version must restore it. */
const VERSION_1 = new Uint8Array(readFileSync(new URL("version_1.backup", import.meta.url)));
const MADE_AT = Date.parse("2026-12-29");

/** A file whose checksums are right, whatever its parts are. */
function fileOf(system: pul.ActorSystem, ...parts: unknown[]): Uint8Array {
  const head = { kind: "head", createdAt: 0, isOneMoment: true, leftOut: [] };
  const writer = new FrameWriter(new RecordCodec(hostOf(system).refs), BACKUP_FORMAT.name);
  return writer.write([head, ...parts, { kind: "end" }]);
}

// Promise in storage.md: A restored storage executes nothing
test("a backup of format 1 is restored without a declared class, and is held until it is resumed", async () => {
  await using folder = await temporaryFolder();
  await expectRestores(VERSION_1, `sqlite:${folder.path}`);
});

test("a restore fills the classes that are declared already", async () => {
  await using system = await start("memory");
  const shop = new Shop(system);
  await Array.fromAsync(shop.carts.keys());
  await system.restore(VERSION_1);
  await shop.expectCopy(MADE_AT);
});

// Promise in storage.md: A cut or damaged file is refused
test("a cut or damaged backup is refused, and leaves the storage empty", async () => {
  await using system = await start("memory");
  const first = "pulsing backup 1\n".length;
  for (let at = first; at < VERSION_1.length; at += 97) {
    const damaged = VERSION_1.with(at, VERSION_1[at]! ^ 1);
    await assert.rejects(system.restore(damaged), { kind: "storage-corrupt", message: /damaged/ });
    const cut = VERSION_1.subarray(0, at);
    await assert.rejects(system.restore(cut), { kind: "storage-corrupt", message: /cut off/ });
  }
  await assert.rejects(system.restore(Uint8Array.of(...VERSION_1, 1)), { kind: "storage-corrupt" });
  await assert.rejects(system.restore(new Uint8Array()), { kind: "storage-corrupt" });
  await system.restore(VERSION_1);
  await new Shop(system).expectCopy(MADE_AT);
});

test("after a cut backup, the whole one is restored into the same files", async () => {
  await using folder = await temporaryFolder();
  await expectRetry(VERSION_1, `sqlite:${folder.path}`);
}, { tier: "slow" });

test("an export, other bytes and a later format are refused before anything is written", async () => {
  await using folder = await temporaryFolder();
  await using system = await start(`sqlite:${folder.path}`);
  const refusals = {
    "pulsing entities 1\n": /no backup/,
    "PGDMP": /no backup/,
    "pulsing backup 2\n": /later format/,
    "pulsing backup 10\n": /later format/,
  };
  for (const [text, message] of Object.entries(refusals)) {
    const bytes = new TextEncoder().encode(text);
    await assert.rejects(system.restore(bytes), { kind: "not-decodable", message });
  }
  assert.deepEqual(readdirSync(folder.path), []);
});

test("a backup with the jobs of a later release is refused", async () => {
  await using system = await start("memory");
  const bucket = { kind: "bucket", queue: "q", bucketId: 0, end: 0, commits: [["$state", 3]] };
  await assert.rejects(system.restore(fileOf(system, bucket)), { kind: "not-decodable" });
});

test("a backup or an export that was compressed or saved as text is refused with that cause", async () => {
  await using system = await start("memory");
  const notes = pul.entity(class Note {}, { name: "Note", system });
  const asText = (bytes: Uint8Array) => Buffer.from(bytes).toString("latin1");
  const forms: [(bytes: Uint8Array) => Uint8Array, RegExp][] = [
    [(bytes) => gzipSync(bytes), /compressed with gzip, unpack it/],
    [(bytes) => Buffer.from(asText(bytes).replaceAll("\n", "\r\n"), "latin1"), /as text.*CRLF/],
    [(bytes) => Buffer.from(`\ufeff${asText(bytes)}`, "utf16le"), /as text.*UTF-16/],
    [(bytes) => Buffer.from(`\ufeff${asText(bytes)}`, "utf16le").swap16(), /as text.*UTF-16/],
    [(bytes) => Buffer.from(`\ufeff${asText(bytes)}`), /as text.*byte order mark/],
  ];
  const exported = await bytesOf(notes.export());
  for (const [change, message] of forms) {
    await assert.rejects(system.restore(change(VERSION_1)), { kind: "not-decodable", message });
    await assert.rejects(notes.import(change(exported)), { kind: "not-decodable", message });
  }
});

// Promise in storage.md: A restored storage executes nothing
test("a restore refuses a storage with data or an open queue, and changes nothing there", async () => {
  await using folder = await temporaryFolder();
  const refusal = (message: RegExp) => ({ kind: "wrong-state", message });
  {
    await using system = await start(`sqlite:${folder.path}/carts`);
    const { carts } = new Shop(system);
    await carts.at("zoe").fill("Zoe", 1);
    await assert.rejects(system.restore(VERSION_1), refusal(/has data, such as class "Cart"/));
    assert.deepEqual(await Array.fromAsync(carts.keys()), ["zoe"]);
    assert.equal(existsSync(`${folder.path}/carts/pulsing-holds.sqlite`), false);
  }
  await using app = await start(`sqlite:${folder.path}/queues`);
  await using other = await start(`sqlite:${folder.path}/queues`);
  const writer = await app.queue.write("events");
  await assert.rejects(app.restore(VERSION_1), refusal(/queue "events" is open/));
  await assert.rejects(other.restore(VERSION_1), { kind: "storage-in-use" });
  await other.resume();
  await writer.put({ id: 1 });
  await app.shutdown();
  await assert.rejects(other.restore(VERSION_1), refusal(/has data, such as queue "events"/));
});

test("a storage on which the app has only been started counts as empty", async () => {
  await using folder = await temporaryFolder();
  {
    await using system = await start(`sqlite:${folder.path}`);
    const schedule = { cron: "0 3 * * *" };
    const nightly = pul.workflow("nightly", () => Promise.resolve(), { system, schedule });
    await system.queue.write("events", { numBuckets: 7 });
    await nightly.counts();
    await eventually(async () => {
      let keys = 0;
      await bytesOf(system.backup({ onProgress: ({ entities }) => keys = entities }));
      return keys === 1;
    });
  }
  await expectRestores(VERSION_1, `sqlite:${folder.path}`);
}, { tier: "slow" });

// Promise in storage.md: A cut or damaged file is refused
test("a restore that is killed cannot be resumed, and the next one begins anew", async () => {
  await using folder = await temporaryFolder();
  const storage = `sqlite:${folder.path}`;
  const script = new URL("stalled_restore_script.ts", import.meta.url);
  {
    await using child = await startScript(ownRuntime, script, [JSON.stringify(storage)]);
    child.kill();
  }
  {
    await using system = await start(storage);
    const shop = new Shop(system);
    await assert.rejects(system.resume(), { kind: "wrong-state", message: /has not finished/ });
    await shop.orders.at("waits").send("approval", true);
    await assert.rejects(system.resume({ workflow: "order" }), { kind: "wrong-state" });
    assert.deepEqual(shop.executed, []);
  }
  await expectRestores(VERSION_1, storage);
}, { tier: "slow" });

test("an aborted restore cancels its source, cannot be resumed meanwhile, and is cleared away", async () => {
  await using system = await start("memory");
  const stalled = Promise.withResolvers<void>();
  let isCancelled = false;
  const source = new ReadableStream<Uint8Array>({
    start: (controller) => controller.enqueue(VERSION_1.slice(0, -20)),
    pull: (controller) => {
      stalled.resolve();
      return aborted.signal.aborted
        ? controller.enqueue(new Uint8Array())
        : once(aborted.signal).then(() => controller.enqueue(new Uint8Array()));
    },
    cancel: () => void (isCancelled = true),
  }, { highWaterMark: 0 });
  const aborted = new AbortController();
  const restoring = system.restore(source, { signal: aborted.signal });
  await stalled.promise;
  await assert.rejects(system.resume(), { kind: "wrong-state" });
  aborted.abort(new Error("enough"));
  await assert.rejects(restoring, /enough/);
  await eventually(() => isCancelled);
  await system.restore(VERSION_1);
  await new Shop(system).expectCopy(MADE_AT);
});

function once(signal: AbortSignal): Promise<unknown> {
  return new Promise((resolve) => signal.addEventListener("abort", resolve));
}

test("a job that was running in the source is retried at once, whatever its lease", async () => {
  await using folder = await temporaryFolder();
  await using source = await start(`sqlite:${folder.path}/source`);
  await (await source.queue.write("jobs")).put({ id: 1 });
  await using reader = await source.queue.read("jobs", { group: "all", leaseMs: 3_600_000 });
  await reader.take({ wait: true });
  await using copy = await start(`sqlite:${folder.path}/copy`);
  await copy.restore(source.backup());
  await copy.resume();
  await using again = await copy.queue.read("jobs", { group: "all" });
  const [job] = await again.take({ wait: true, timeoutMs: 15_000 });
  assert.equal(job?.attempt, 2);
}, { tier: "slow" });

test("a restore writes only inside its target, whatever names the file holds", async () => {
  await using folder = await temporaryFolder();
  await using system = await start(`sqlite:${folder.path}/a/data`);
  const bucket = { kind: "bucket", queue: "q", bucketId: 0, end: 0, commits: [["$numBuckets", 1]] };
  const refused = [
    [{ kind: "class", name: "../outside" }],
    [{ kind: "class", name: `${folder.path}/outside` }],
    [{ kind: "class", name: "pulsing-holds" }],
    [{ ...bucket, bucketId: "0/../../../outside" }],
    [{ ...bucket, bucketId: -1 }],
    [{ ...bucket, queue: ["../outside"] }],
    [null],
  ];
  for (const parts of refused) {
    await assert.rejects(system.restore(fileOf(system, ...parts)), { kind: "storage-corrupt" });
  }
  await system.restore(
    fileOf(system, { ...bucket, queue: "../../outside" }, { ...bucket, queue: ".." }),
  );
  assert.deepEqual(readdirSync(folder.path), ["a"]);
  assert.deepEqual(readdirSync(`${folder.path}/a`), ["data"]);
  assert.equal((await system.queue.stats("../../outside")).numBuckets, 1);
});

test("malformed keys and parts in a wrong place are refused", async () => {
  await using system = await start("memory");
  const cart = { kind: "class", name: "Cart" };
  const refused = [
    [cart, {
      kind: "entities",
      parts: [{ kind: "entity", key: "../k", record: new Uint8Array() }],
    }],
    [cart, { kind: "rows", rows: [] }],
    [cart, { kind: "entities", parts: [{ kind: "done" }] }],
  ];
  for (const parts of refused) {
    await assert.rejects(system.restore(fileOf(system, ...parts)), { message: /malformed/ });
  }
});

test("a part of an unknown kind does not complete an entity", async () => {
  await using system = await start("memory");
  const codec = new RecordCodec(hostOf(system).refs);
  const { bytes: record } = codec.toRecord({ version: 1, state: codec.encode({}), timers: [] });
  const parts = [{ kind: "entity", key: '"k"', record }, { kind: "other" }];
  const file = fileOf(system, { kind: "class", name: "Cart" }, { kind: "entities", parts });
  await assert.rejects(system.restore(file), { message: /malformed part/ });
});

test("of an entity whose copy was interrupted, only the complete copy is restored", async () => {
  await using system = await start("memory");
  const codec = new RecordCodec(hostOf(system).refs);
  const entityOf = (id: string, values: string[]) => {
    const collections = [{
      name: "lines",
      kind: "list",
      id: id.repeat(32),
      first: 0,
      length: 1,
    }] as const;
    const state = codec.encode({ owner: id });
    const { bytes: record } = codec.toRecord({ version: 1, state, timers: [], collections });
    const items = {
      kind: "items",
      collection: 0,
      keys: [0],
      values: values.map((one) => codec.encode(one)),
    };
    return [{ kind: "entity", key: '"ann"', record }, items];
  };
  const parts = [...entityOf("a", ["x".repeat(5_000_000)]), ...entityOf("b", ["whole"]), {
    kind: "done",
  }];
  await system.restore(
    fileOf(system, { kind: "class", name: "Cart" }, { kind: "entities", parts }),
  );
  const { owner, lines } = await new Shop(system).carts.at("ann").read();
  assert.deepEqual({ owner, lines }, { owner: "b", lines: ["whole"] });
});

test("a second restore replaces one that stands still, which then fails and deletes nothing", async () => {
  await using system = await start("memory");
  const stalled = Promise.withResolvers<void>();
  const goOn = Promise.withResolvers<void>();
  const middle = Buffer.from(VERSION_1).indexOf("bucket");
  async function* slowly() {
    yield VERSION_1.subarray(0, middle);
    stalled.resolve();
    await goOn.promise;
    yield VERSION_1.subarray(middle);
  }
  const first = system.restore(slowly());
  await stalled.promise;
  await system.restore(VERSION_1);
  goOn.resolve();
  await assert.rejects(first, { kind: "storage-in-use", message: /another restore/ });
  await new Shop(system).expectCopy(MADE_AT);
});

test("a failed restore leaves the classes and queues that it has not filled", async () => {
  await using system = await start("memory");
  const tallies = pul.entity(Tally, { name: "Tally", system });
  async function* cut() {
    yield VERSION_1.subarray(0, -20);
    await tallies.at("a").add();
    await (await system.queue.write("own")).put({ id: 1 });
  }
  await assert.rejects(system.restore(cut()), { kind: "storage-corrupt" });
  assert.deepEqual(await Array.fromAsync(tallies.keys()), ["a"]);
  assert.equal((await system.queue.stats("own")).records, 1);
  assert.deepEqual(await Array.fromAsync(new Shop(system).carts.keys()), []);
});

test("a restore that was replaced from another process stores and deletes nothing more", async () => {
  await using folder = await temporaryFolder();
  const storage = `sqlite:${folder.path}`;
  let frozenMs = 0;
  const clock = { ...systemClock, now: () => systemClock.now() + frozenMs };
  await using first = await start(storage, { clock });
  await using second = await start(storage);
  const [host, other] = [hostOf(first), hostOf(second)];
  const mark = new RestoreMark(host);
  const target = new RestoreTarget(host, host.storage!, mark);
  await mark.set({ mayBeInUse: false });
  await mark.check();
  await (await target.fillClass("Cart")).close();
  await other.service(NodeHolds).update((list) => ({ ...list, restore: "later" }));
  const { carts } = new Shop(second);
  await carts.at("ann").fill("Ann", 1);
  frozenMs = 5_000;
  await assert.rejects(target.clearFilled(), { message: /another restore/ });
  assert.deepEqual(await Array.fromAsync(carts.keys()), ["ann"]);
});
