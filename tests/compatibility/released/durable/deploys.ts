/**
 * Checks versions, pauses and retried parents on runs that pass between 0.3.0 and today.
 *
 * @module
 */

import assert from "node:assert/strict";
import { checkReplay } from "../../../../lib/testing/mod.ts";
import { type Remote, startNode } from "../node_process.ts";
import { startSystem } from "../package.ts";
import type { Storage } from "../stateful_host.ts";
import { type DeployHost, start } from "./deploy_host.ts";
import { declareShop, ITEMS } from "./deploy_workflows.ts";

const PROGRAM = new URL("./deploy_host.ts", import.meta.url);

/** What an order and an agent of version 1 call. */
const CALLS = [
  "charge",
  "ship",
  "pay",
  "mail",
  "close",
  "model 0",
  "model 1",
  "model 2",
  "model 3",
];

interface Hosts {
  readonly old: Remote<DeployHost>;
  readonly today: DeployHost;
}

/** 0.3.0 begins runs. Today deploys version 2, then broken code, and then rolls back. */
export async function versionOldRuns(storage: Storage, stack: AsyncDisposableStack): Promise<void> {
  const { old, today } = await startHosts(storage, stack);
  const ids = ["healthy", "versioned", "plain"];
  await old.deploy({});
  for (const id of ids) await old.begin(id);
  await old.leave();

  await today.deploy({ version: 2 });
  await today.answer("healthy");
  assert.deepEqual(await today.finish("healthy"), [1, 1]);
  assert.equal(today.hasPaused(), false);

  for (const [id, build] of [["versioned", { version: 2 }], ["plain", {}]] as const) {
    await today.deploy({ ...build, isBroken: true });
    await today.answer(id);
    assertReasons(await today.untilPaused(id));
    await today.deploy(build);
    await today.retry(id);
    assert.deepEqual(await today.finish(id), [1, 1]);
  }
  assert.equal(today.hasPaused(), true);
  await assertCalls({ old, today }, ids.flatMap(callsOf));
}

/** Today starts runs with a version and pauses some. 0.3.0 ends two, and today the other two. */
export async function rollBackRuns(storage: Storage, stack: AsyncDisposableStack): Promise<void> {
  const { old, today } = await startHosts(storage, stack);
  const paused = ["paused 1", "paused 2"];
  const waiting = ["waiting 1", "waiting 2"];
  const ids = [...paused, ...waiting];
  await today.deploy({ version: 2 });
  for (const id of ids) await today.begin(id);
  await today.deploy({ version: 2, isBroken: true });
  for (const id of paused) {
    await today.answer(id);
    await today.untilPaused(id);
  }
  await today.leave();

  await old.deploy({});
  for (const id of waiting) await old.answer(id);
  for (const id of ids) await old.untilWaiting(id, 2);
  await old.finish("paused 1");
  await old.finish("waiting 1");
  await old.leave();

  // 0.3.0 has kept the version. It has also left the old pause behind, which a retry clears.
  await today.deploy({ version: 2 });
  await today.retry("paused 2");
  assert.deepEqual(await today.finish("paused 2"), [2, 2]);
  assert.deepEqual(await today.finish("waiting 2"), [2, 2]);
  await assertCalls({ old, today }, ids.flatMap((id) => [`${id} check`, ...callsOf(id)]));
}

/** Two parents fail under 0.3.0. Today retries one beside a node of 0.3.0, and one after it has left. */
export async function retryOldParents(
  storage: Storage,
  stack: AsyncDisposableStack,
): Promise<void> {
  const { old, today } = await startHosts(storage, stack);
  await old.deploy({ hasOutage: true });
  await old.failBatch("beside");
  await old.failBatch("after");

  await today.deploy({}, [await old.deploy({})]);
  await today.retryBatch("beside");
  await old.leave();
  await today.deploy({ version: 2 });
  await today.retryBatch("after");

  const chargesOf = (id: string) => ITEMS.map((n) => `${id},item#${n} charge`);
  const repeated = chargesOf("beside").slice(1);
  await assertCalls({ old, today }, [...chargesOf("after"), ...chargesOf("beside"), ...repeated]);
}

/** 0.3.0 exports a waiting and an ended run of each workflow, and `checkReplay` tries two builds. */
export async function replayOldExport(
  storage: Storage,
  stack: AsyncDisposableStack,
): Promise<void> {
  const { old } = await startHosts(storage, stack);
  await old.deploy({});
  await old.begin("waiting");
  await old.begin("ended");
  await old.answer("ended");
  await old.finish("ended");

  const calls: string[] = [];
  const newPlace =
    async () => ({ backend: "memory", system: stack.use(await startSystem()) } as const);
  const healthy = declareShop(await newPlace(), { version: 2 }, calls);
  const broken = declareShop(await newPlace(), { version: 2, isBroken: true }, calls);
  const reasons: string[] = [];
  for (const name of ["order", "agent"] as const) {
    const bytes = await old.export(name);
    assert.deepEqual(await checkReplay(healthy[name], bytes), { checked: 1, mismatches: [] });
    const { mismatches } = await checkReplay(broken[name], bytes);
    assert.deepEqual(mismatches.map(({ id }) => id), ["waiting"]);
    reasons.push(mismatches[0]!.message);
  }
  assertReasons(reasons);
  assert.deepEqual(calls, []);
}

async function startHosts(storage: Storage, stack: AsyncDisposableStack): Promise<Hosts> {
  const { host: old } = stack.use(await startNode<typeof start>("0.3.0", PROGRAM, storage));
  const today = stack.adopt(await start(storage), (host) => host.leave());
  return { old, today };
}

function assertReasons([ofOrder = "", ofAgent = ""]: readonly string[]): void {
  assert.match(ofOrder, /customer is undefined/);
  assert.match(ofAgent, /tool "pay"/);
}

async function assertCalls({ old, today }: Hosts, expected: readonly string[]): Promise<void> {
  assert.deepEqual([...await old.calls(), ...today.calls()].sort(), expected.toSorted());
}

function callsOf(id: string): string[] {
  return CALLS.map((call) => `${id} ${call}`);
}
