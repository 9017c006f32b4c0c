/**
 * Checks that holds, schedules, rate limits, backups, journals of format 3 and chats of format 2
 * pass between two versions.
 *
 * @module
 */

import assert from "node:assert/strict";
import type { InitOptions } from "../../../../mod.ts";
import { eventually } from "../../../harness.ts";
import { type NodeProcess, type Remote, startNode, type Version } from "../node_process.ts";
import type { Storage } from "../stateful_host.ts";
import { type AppHost, ORDERS, type start } from "./app_host.ts";

const PROGRAM = new URL("./app_host.ts", import.meta.url);
const PATIENT = { timeoutMs: 60_000 };

const WORKFLOWS = [{ workflow: "order" }, { workflow: "report" }];
const QUEUE = { queue: "mails" };

type Host = Remote<AppHost>;

/** One version stores a held app and is killed. The other opens the storage, and goes on. */
export async function openApp(from: Version, to: Version, storage: Storage): Promise<void> {
  await using first = await startApp(from, { storage });
  const stored = await fillAndHold(first.host);
  await first[Symbol.asyncDispose]();

  await using next = await startApp(to, { storage });
  await goOn(next.host, stored);
}

/** One version backs up its storage. The other restores that into memory, and goes on. */
export async function backUpApp(from: Version, to: Version, storage: Storage): Promise<void> {
  await copyApp(from, to, storage, { backend: "memory" });
}

/** One version backs up its memory. The other restores that into the storage, and goes on. */
export async function restoreApp(from: Version, to: Version, storage: Storage): Promise<void> {
  await copyApp(from, to, { backend: "memory" }, storage);
}

/**
 * A node joins one of another version. Each holds some work, and lifts the holds of the other. Then
 * the first one leaves, and restores a backup of the mixed cluster.
 *
 * @param addr With `"storage"`, the nodes are linked through the database.
 */
export async function shareApp(
  from: Version,
  to: Version,
  storage: Storage,
  addr: "127.0.0.1:0" | "storage" = "127.0.0.1:0",
): Promise<void> {
  await using first = await startApp(from, { storage, addr });
  await first.host.declare(1);
  await first.host.fill();
  const seeds = addr === "storage" ? {} : { seeds: [first.addr] };
  await using next = await startApp(to, { storage, addr, ...seeds });
  await next.host.declare(2);
  await first.host.awaitHost(await next.host.nodeId());
  const hosts = [first.host, next.host];

  await Promise.all([first.host.hold(QUEUE), next.host.hold(...WORKFLOWS)]);
  const before = await callsOf(hosts);
  for (const host of hosts) await host.startWorker();
  const stored = await first.host.stored();
  assert.deepEqual(await next.host.stored(), stored);
  const backup = await next.host.backup();
  await checkHeld(next.host, hosts, before);

  await first.host.resume(...WORKFLOWS);
  await next.host.resume(QUEUE);
  await checkResumed(first.host, hosts);
  for (const host of hosts) assert.ok((await host.calls()).some((call) => call.endsWith("ship")));

  await first.host.leave();
  await untilNextReport(hosts);
  await next.host.advanceLine();
  const planned = await reportsOf(hosts);
  assert.deepEqual(planned, [...new Set(planned)], "a planned time has run twice");

  await using copy = await startApp(from, { storage: "memory" });
  await copy.host.restore(backup);
  await goOn(copy.host, stored, "restored");
}

/** Each version is also a visitor of the other, so the bytes pass between them in both directions. */
async function copyApp(from: Version, to: Version, source: Storage, target: Storage) {
  await using first = await startApp(from, { storage: source });
  await using next = await startApp(to, { storage: target });
  const stored = await fillAndHold(first.host);
  await first.host.restore(await next.host.backup([first.addr]), [next.addr]);
  await goOn(next.host, stored, "restored");
}

function startApp(version: Version, options: InitOptions): Promise<NodeProcess<AppHost>> {
  return startNode<typeof start>(version, PROGRAM, options);
}

/** Returns what is stored in the end. */
async function fillAndHold(host: Host): Promise<unknown> {
  await host.declare(1);
  await host.fill();
  await host.hold(...WORKFLOWS, QUEUE);
  return await host.stored();
}

/** A node that is alone finds the app whole and held, lifts the holds, and finishes the work. */
async function goOn(host: Host, stored: unknown, origin?: "restored"): Promise<void> {
  await host.declare(2);
  await host.startWorker();
  assert.deepEqual(await host.stored(), stored);
  if (origin === "restored") {
    // A restore holds all work, so the chat answers only afterwards.
    await assert.rejects(host.resume(QUEUE), { kind: "wrong-state" });
    await host.ship();
    assert.deepEqual(await host.calls(), []);
    await host.resume({});
    await checkChat(host);
  } else {
    await checkHeld(host, [host], []);
    await host.resume(...WORKFLOWS, QUEUE);
  }
  await checkResumed(host, [host]);
  await host.advanceLine();
  assert.deepEqual((await host.calls()).filter((call) => call.includes("charge")), []);
}

/** The orders get their event. The chat is not held, and has answered before any other work starts. */
async function checkHeld(caller: Host, hosts: readonly Host[], before: string[]): Promise<void> {
  await caller.ship();
  await checkChat(caller);
  assert.deepEqual(await callsOf(hosts), before);
}

/** The chat has kept its summary, its cut, and the message that was appended and not removed. */
async function checkChat(host: Host): Promise<void> {
  assert.equal(await host.recall(), "cut 6: d,re d,e,re e,kept,recall");
}

/** Each order is shipped once, each job that was not removed runs once, and the schedule goes on. */
async function checkResumed(caller: Host, hosts: readonly Host[]): Promise<void> {
  await Promise.all([caller.awaitOrders(), untilNextReport(hosts)]);
  const expected = ORDERS.flatMap((id) => [`${id} mail`, `${id} ship`]).sort();
  await eventually(async () => {
    const calls = (await callsOf(hosts)).filter((call) => /mail|ship/.test(call));
    assert.deepEqual(calls.sort(), expected);
    return true;
  }, PATIENT);
}

/** Waits for the run of a time that is still to come. */
async function untilNextReport(hosts: readonly Host[]): Promise<void> {
  const now = `report ${new Date().toISOString()}`;
  await eventually(async () => (await reportsOf(hosts)).some((call) => call > now), PATIENT);
}

async function reportsOf(hosts: readonly Host[]): Promise<string[]> {
  return (await callsOf(hosts)).filter((call) => call.startsWith("report"));
}

async function callsOf(hosts: readonly Host[]): Promise<string[]> {
  return (await Promise.all(hosts.map((host) => host.calls()))).flat();
}
