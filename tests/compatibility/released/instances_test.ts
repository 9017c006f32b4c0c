/** Instances of declared classes, and a release that cannot decode them. */

import assert from "node:assert/strict";
import { openSqliteStorage } from "../../../lib/services/entity/storage/sqlite/storage.ts";
import * as pul from "../../../mod.ts";
import { eventually } from "../../harness.ts";
import { temporaryFolder } from "../../tools/temporary_folder.ts";
import { assertWhole, Sender, VALUE } from "./instance_sender.ts";
import {
  type App,
  declareApp,
  ENTITY_PLACES,
  Listener,
  type Outcome,
  outcomeOf,
  RUN_PLACES,
  type start,
} from "./instances_host.ts";
import { type NodeProcess, startNode } from "./node_process.ts";
import { startSystem } from "./package.ts";
import { test } from "./release.ts";

const PROGRAM = new URL("./instances_host.ts", import.meta.url);
const UNSUPPORTED = { kind: "unsupported" };
const UNCHANGED = { changes: 0, kept: [] };
/** The places in which a run itself produces the value. */
const PRODUCED = ["step", "item", "child"];

type OldNode = NodeProcess<Awaited<ReturnType<typeof start>>>;

test("0.6.0 gets no instance from a member, a worker thread or a visitor, and stays linked", async () => {
  await using old = await startOld({});
  const logged: unknown[] = [];
  const logger: pul.Logger = {
    ...pul.silentLogger,
    error: (_, fields) => void logged.push(pul.isPulsingError(fields?.["error"], "unsupported")),
  };
  await using system = await startSystem({ seeds: [old.addr], workers: 1, logger });
  await using visitor = await startVisitor(old.addr);
  const listener = (await system.resolve("listener", { timeoutMs: 60_000 })).asType(Listener);
  for (const [where, sender] of Object.entries(await spawnSenders(system, visitor))) {
    const own = where === "visitor"
      ? (await visitor.resolve("listener")).asType(Listener)
      : listener;
    const upload = new TransformStream();
    const waiting = own.hearAll(upload.readable); // it would fail with the link
    assertAll(await sender.call(own), "unsupported", where);
    // A worker's tell has resolved before the main thread encodes it, so that thread logs it.
    assert.equal(await sender.tell(own), where === "worker" ? undefined : "unsupported", where);
    assert.deepEqual(await own.heard(), ["plain"], where);

    assert.equal(await own.ask(sender, "answer"), "unsupported", where);
    assert.equal(await own.ask(sender, "items"), "unsupported", where);
    assert.equal(await own.ask(sender, "refuse"), "business", where);
    assert.deepEqual(await own.heard(), ["plain", [402, undefined]], where);
    await upload.writable.close();
    await waiting;
  }
  assert.deepEqual(logged, [true]);
});

test("no instance is stored or published while 0.6.0 is a member, and all are once it has left", async () => {
  await using folder = await temporaryFolder();
  const storage = `sqlite:${folder.path}`;
  const exported = await exportWithInstance();
  await using old = await startOld({ storage });
  await using system = await startSystem({ storage, seeds: [old.addr], workers: 1 });
  await using visitor = await startVisitor(system.addr!);
  const { shelves, runs } = declareApp(system, VALUE);
  const senders = Object.entries(await spawnSenders(system, visitor));
  const importIt = () => shelves.import(ReadableStream.from(exported));
  await old.host.subscribe("news");
  await runs.at("event").start();

  for (const [where, sender] of senders) assertAll(await sender.store(), "unsupported", where);
  for (const place of ENTITY_PLACES) {
    await assert.rejects(shelves.at(place).keep(place, VALUE), UNSUPPORTED);
    assert.deepEqual(await shelves.at(place).read(), UNCHANGED);
  }
  await assert.rejects(importIt(), UNSUPPORTED);
  for (const place of PRODUCED) {
    await runs.at(place).start();
    await assert.rejects(runs.at(place).result(), UNSUPPORTED);
  }
  await runs.at("error").start();
  assert.equal(await finish(runs, "error"), undefined, "the details of a step's error");

  assert.deepEqual(await Array.fromAsync(shelves.keys()), []);
  assert.equal((await system.queue.stats("jobs")).records, 0);
  assert.deepEqual((await runs.at("event").status()).waitingFor, ["value"]);
  assert.deepEqual(await old.host.heard(), []);
  await assert.rejects(runs.at("arguments").send("go", true), { kind: "wrong-state" });

  await old.host.leave();
  await eventually(() => [system, visitor].every((one) => aliveAt(one) === 1));
  for (const [where, sender] of senders) assertAll(await sender.store(), "done", where);
  await importIt();
  assertWhole((await shelves.at("exported").read()).kept[0]);
  for (const place of ["arguments", "event"]) assertWhole(await finish(runs, place), place);
  for (const place of PRODUCED) {
    await runs.at(place).retry();
    assertWhole(await finish(runs, place), place);
  }
});

test("after a rollback, 0.6.0 leaves what has an instance intact, and uses the rest", async () => {
  await using folder = await temporaryFolder();
  const storage = `sqlite:${folder.path}`;
  await fill(storage);
  assert.deepEqual(await formatsOf(folder.path, ["plain state", "plain list", "list"]), [1, 2, 3]);
  {
    await using old = await startOld({ storage });
    await old.host.serve();
    for (const place of ENTITY_PLACES) assertAsksForUpgrade(await old.host.useEntity(place));
    for (const place of RUN_PLACES) assertAsksForUpgrade(await old.host.useRun(place));
    assertAsksForUpgrade(await old.host.backUp());
    for (const key of ["plain state", "plain list"]) {
      assert.deepEqual(await old.host.useEntity(key), { value: undefined });
    }
    const [first, second] = await old.host.readRecords("jobs");
    assert.deepEqual([first?.value, second?.kind], [[{ value: 1 }], "not-decodable"]);
    assert.deepEqual(await old.host.work("jobs"), [{ value: 1 }, { value: 3 }]);
    await old.host.leave();
  }
  await using system = await startSystem({ storage });
  const { shelves, runs } = declareApp(system, "made again");
  for (const place of ENTITY_PLACES) {
    await eventually(async () => (await shelves.at(place).read()).kept.length > 0); // the timer
    const { changes, kept } = await shelves.at(place).read();
    assert.deepEqual([changes, kept.length], [1, 1]);
    assertWhole(kept[0], place);
  }
  for (const place of RUN_PLACES) assertWhole(await finish(runs, place), place);

  await using reader = await system.queue.read("jobs", { group: "readers" });
  assertWhole((await reader.get())[0]?.["value"]);
  const job = Promise.withResolvers<pul.QueueRecord>();
  await using _worker = await system.queue.work("jobs", job.resolve);
  await (await system.queue.deadLetters("jobs")).retryAll();
  assertWhole((await job.promise)["value"]);
});

test("entities in memory that move to a joining 0.6.0 come back with their instances", async () => {
  await using system = await startSystem({ storage: "memory" });
  const { shelves } = declareApp(system, VALUE);
  // With so many keys, both nodes own some.
  const all = Array.from({ length: 40 }, (_, key) => shelves.at(`${key}`));
  await Promise.all(all.map((shelf, key) => shelf.keep(key % 2 ? "state" : "list", VALUE)));
  await using old = await startOld({ storage: "memory", seeds: [system.addr!] });
  await old.host.serve();
  await eventually(async () => {
    const outcomes = await Promise.all(all.map((shelf) => outcomeOf(() => shelf.read())));
    return outcomes.some(({ kind }) => kind === "not-decodable");
  });
  await old.host.leave();
  for (const shelf of all) assertWhole((await shelf.read()).kept[0]);
});

test("a visitor of 0.6.0 stops no publisher, and misreads no instance", async () => {
  await using system = await startSystem({ storage: "memory" });
  await using old = await startOld({ seeds: [system.addr!] }, "visitor");
  await old.host.subscribe("news");
  await using topic = await system.topic.write("news");
  const failed: number[] = [];
  for (const message of [1, VALUE, 3]) {
    failed.push((await topic.publish(message, { mode: "wait-all" })).failed);
  }
  assert.deepEqual(failed, [0, 1, 0]);
  assert.deepEqual(await old.host.heard(), [1, 3]);
});

function startOld(...args: Parameters<typeof start>): Promise<OldNode> {
  return startNode<typeof start>("0.6.0", PROGRAM, ...args);
}

function startVisitor(seed: string): Promise<pul.ActorSystem> {
  return pul.actorSystem({ seeds: [seed], logger: pul.silentLogger });
}

async function spawnSenders(member: pul.ActorSystem, visitor: pul.ActorSystem) {
  return {
    member: await member.spawnClass(Sender),
    worker: await member.spawnClass(Sender, { placement: "worker" }),
    visitor: await visitor.spawnClass(Sender),
  };
}

function aliveAt(system: pul.ActorSystem): number {
  return system.members().filter(({ status }) => status === "alive").length;
}

async function exportWithInstance(): Promise<Uint8Array[]> {
  await using system = await startSystem({ storage: "memory" });
  const { shelves } = declareApp(system, VALUE);
  await shelves.at("exported").keep("list", VALUE);
  return await Array.fromAsync(shelves.export());
}

/** Stores the value in every place. The clock is behind, so only later nodes find the timer due. */
async function fill(storage: string): Promise<void> {
  const clock = { ...pul.systemClock, wallTime: () => Date.now() - 3_600_000 };
  await using system = await startSystem({ storage, clock });
  const { shelves, runs } = declareApp(system, VALUE);
  for (const place of RUN_PLACES) {
    const run = runs.at(place);
    await run.start(place === "arguments" ? VALUE : undefined);
    if (place === "event") await run.send("value", VALUE);
    await eventually(async () => (await run.status()).waitingFor?.includes("go"));
  }
  for (const place of ENTITY_PLACES) await shelves.at(place).keep(place, VALUE);
  await shelves.at("plain state").keep("state", "plain");
  await shelves.at("plain list").keep("list", "plain");
  await using writer = await system.queue.write("jobs", { numBuckets: 1 });
  await writer.put([{ value: 1 }, { value: VALUE }, { value: 3 }]);
}

async function formatsOf(storagePath: string, keys: readonly string[]): Promise<unknown[]> {
  const { systemClock: clock, systemRandom: random, silentLogger: logger } = pul;
  const node = { nodeId: "", clock, random, logger };
  const storage = await openSqliteStorage({
    ...node,
    name: "Shelf",
    storagePath,
    backendOptions: {},
  });
  const records = await Promise.all(keys.map((key) => storage.load(JSON.stringify(key))));
  await storage.close();
  return records.map((record) => record?.bytes[0]);
}

/** Lets a run end, and returns what it has kept in its place. */
async function finish(runs: App["runs"], place: string): Promise<unknown> {
  const run = runs.at(place);
  await run.send("go", true);
  const result = await run.result();
  if (place !== "item") return result;
  return (await Array.fromAsync(run.output())).find((event) => event.kind === "item")?.value;
}

function assertAll(kinds: Readonly<Record<string, string>>, kind: string, where: string): void {
  const others = Object.entries(kinds).filter(([, one]) => one !== kind);
  assert.deepEqual({ [where]: others }, { [where]: [] });
}

/** The text of a release does not change. */
function assertAsksForUpgrade({ kind, text }: Outcome): void {
  assert.match(`${kind}: ${text}`, /^not-decodable: .*format 3, update this package/);
}
