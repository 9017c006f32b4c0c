/**
 * Checks of entities, jobs and gateways, for every release that has them.
 *
 * @module
 */

import assert from "node:assert/strict";
import { eventually } from "../../harness.ts";
import { type NodeProcess, type Remote, startNode } from "./node_process.ts";
import type { Release } from "./release.ts";
import { type start, StatefulHost, type Storage } from "./stateful_host.ts";

const PROGRAM = new URL("./stateful_host.ts", import.meta.url);
const PATIENT = { timeoutMs: 60_000 };

type Host = Remote<StatefulHost> | StatefulHost;

/** Starts a {@link StatefulHost} of a release, which ends with the stack. */
export async function startStateful(
  release: Release,
  storage: Storage,
  stack: AsyncDisposableStack,
  seeds: string[] = [],
): Promise<NodeProcess<StatefulHost>> {
  return stack.use(await startNode<typeof start>(release, PROGRAM, storage, { seeds }));
}

/** The release stores and ends, today's code goes on, and the release opens the files again. */
export async function takeTurns(
  old: Release,
  storage: Storage,
  stack: AsyncDisposableStack,
): Promise<void> {
  const { host: before } = await startStateful(old, storage, stack);
  await before.useEntities(0);
  await before.putJobs(0);
  await before.work();
  await finish([before], 0, 0);
  await before.leave();
  const { host: idle } = await startStateful(old, storage, stack);
  await idle.putJobs(1);
  await idle.setTimers("stored", 1_000);
  await idle.leave();

  const today = stack.use(await StatefulHost.start(storage, {}));
  await today.awaitTimers("stored");
  await today.useEntities(1);
  await today.work();
  await finish([today], 1, 1);
  await today.leave();

  const { host: after } = await startStateful(old, storage, stack);
  await after.useEntities(2);
  await after.putJobs(2);
  await after.work();
  await finish([after], 2, 2);
}

/** Both host one class and work on one queue. Then each leaves its keys to the other version. */
export async function share(
  old: Release,
  storage: Storage,
  stack: AsyncDisposableStack,
): Promise<void> {
  const { host: release, addr } = await startStateful(old, storage, stack);
  await release.useEntities(0);
  const today = stack.use(await StatefulHost.start(storage, { seeds: [addr] }));
  await today.useEntities(1);
  await release.useEntities(2);
  await Promise.all([today.useGateway(addr, 3), release.useGateway(today.system.addr!, 3)]);
  await release.setTimers("shared", 0);
  await Promise.all([today.awaitTimers("shared"), release.awaitTimers("shared")]);
  await release.putJobs(0);
  await Promise.all([today.putJobs(1), today.work(), release.work()]);
  await finish([today, release], 0, 1);

  await release.leave();
  await today.useEntities(3);
  const { host: next } = await startStateful(old, storage, stack, [today.system.addr!]);
  await next.useEntities(4);
  await today.leave();
  await next.useEntities(5);
}

/** Waits until the hosts have done the jobs of some rounds, each once, and no others. */
async function finish(hosts: readonly Host[], first: number, last: number): Promise<void> {
  const rounds = Array.from({ length: last + 1 }, (_, round) => round);
  const wanted = rounds.slice(first).flatMap((round) => [`delayed ${round}`, `due ${round}`])
    .sort();
  const done = async () => (await Promise.all(hosts.map((host) => host.done()))).flat().sort();
  const failed = () => hosts[0]!.deadLetters();
  await eventually(async () => (await done()).length >= wanted.length, PATIENT);
  await eventually(async () => (await failed()).length > last, PATIENT);
  assert.deepEqual(await done(), wanted);
  assert.deepEqual(await failed(), rounds.map((round) => `RangeError: failing ${round}, 2`));
}
