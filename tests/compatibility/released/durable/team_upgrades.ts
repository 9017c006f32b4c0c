/**
 * Checks that parents, queued runs and agents that wait for an approval pass between two versions.
 *
 * @module
 */

import assert from "node:assert/strict";
import { type NodeProcess, type Remote, startNode, type Version } from "../node_process.ts";
import type { Storage } from "../stateful_host.ts";
import type { start, TeamHost } from "./team_host.ts";

const PROGRAM = new URL("./team_host.ts", import.meta.url);

/** With so many, some parents and their children have owners of different versions. */
const TENANTS = ["a", "b", "c", "d", "e", "f"];

/** A release begins the runs and is killed. Today's code opens the storage, and ends them. */
export async function openTeams(release: Version, storage: Storage): Promise<void> {
  await using old = await startAndBegin(release, storage);
  const calls = await old.host.calls();
  await old[Symbol.asyncDispose]();
  await using today = await startNode<typeof start>("today", PROGRAM, storage, []);
  await finishAlone(today.host, calls);
}

/** A release exports the runs from its memory. Today's code imports them, and ends them. */
export async function importTeams(release: Version, storage: Storage): Promise<void> {
  await using old = await startAndBegin(release, { backend: "memory" });
  await using today = await startNode<typeof start>("today", PROGRAM, storage, []);
  await today.host.import(await old.host.export());
  await finishAlone(today.host, await old.host.calls());
}

/** A node joins one of another version. Each ends some runs, and the rest outlive the first node. */
export async function shareTeams(from: Version, to: Version, storage: Storage): Promise<void> {
  await using first = await startAndBegin(from, storage);
  await using next = await startNode<typeof start>(to, PROGRAM, storage, [first.addr]);
  for (const tenant of TENANTS) await next.host.expectResting(tenant);
  await first.host.open();
  await next.host.open();
  for (const tenant of TENANTS.slice(0, 2)) await first.host.finish(tenant);
  for (const tenant of TENANTS.slice(2, 4)) await next.host.finish(tenant);
  assert.notDeepEqual(await next.host.calls(), [], "the new node owns some runs");
  await first.host.leave();
  for (const tenant of TENANTS.slice(4)) await next.host.finish(tenant);
  await checkWork(next.host, await first.host.calls());
}

async function startAndBegin(version: Version, storage: Storage): Promise<NodeProcess<TeamHost>> {
  await using opening = new AsyncDisposableStack();
  const node = opening.use(await startNode<typeof start>(version, PROGRAM, storage, []));
  for (const tenant of TENANTS) await node.host.begin(tenant);
  opening.move();
  return node;
}

async function finishAlone(host: Remote<TeamHost>, earlier: readonly string[]): Promise<void> {
  for (const tenant of TENANTS) await host.expectResting(tenant);
  await host.open();
  for (const tenant of TENANTS) await host.finish(tenant);
  await checkWork(host, earlier);
}

/** Every step, model and tool was called once, and the queued runs ran in turn, the oldest first. */
async function checkWork(host: Remote<TeamHost>, earlier: readonly string[]): Promise<void> {
  assert.deepEqual([...earlier, ...await host.calls()].sort(), TENANTS.flatMap(callsOf).sort());
  const times = await host.workTimes(TENANTS);
  assert.deepEqual(times, times.toSorted((one, other) => one - other));
}

function callsOf(tenant: string): string[] {
  const completed = ["cancelled,first#1"];
  for (const fate of ["answered", "retried"]) {
    completed.push(`${fate},first#1`, `${fate},second#1`, `${fate},third#1`);
  }
  const others = ["work", "model 0", "look", "model 1", "refund", "model 2"];
  return [
    ...completed.flatMap((child) => [`${tenant},${child} prepare`, `${tenant},${child} deliver`]),
    `${tenant},cancelled,second#1 prepare`,
    ...others.map((call) => `${tenant} ${call}`),
  ];
}
