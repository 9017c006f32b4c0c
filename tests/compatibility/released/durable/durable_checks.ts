/**
 * Checks that collections, workflow runs and exports pass whole from one version to another.
 *
 * @module
 */

import assert from "node:assert/strict";
import type { RunStatus } from "../../../../mod.ts";
import { eventually } from "../../../harness.ts";
import { type NodeProcess, type Remote, startNode, type Version } from "../node_process.ts";
import type { Storage } from "../stateful_host.ts";
import type { DurableHost, DurableOptions, start } from "./durable_host.ts";
import type { Effect, Stage } from "./order_workflow.ts";
import { RESTING, runIds, stageOf } from "./orders.ts";
import { SHELVES } from "./shelves.ts";

const PROGRAM = new URL("./durable_host.ts", import.meta.url);

/** Runs of each stage in a cluster. With so many, both nodes own some of the resting ones. */
const SHARED_COPIES = 4;
/** More copies of "asleep", which is due on a node that joins. With so many, it owns a due run. */
const SLEEPING_COPIES = 24;

/** The steps of the middle of the workflow, with the number of each call's attempt. */
const MIDDLE_CALLS: Record<Stage, RegExp> = {
  done: /^last 1$/,
  // An attempt that has died with its process counts, and one that was interrupted does not.
  "in a step": /^work 1,work [12],last 1$/,
  "in a retry pause": /^work 1,work 2,last 1$/,
  "in a long retry pause": /^work 1$/,
  asleep: /^last 1$/,
  "long asleep": /^$/,
  "waiting with a timeout": /^last 1$/,
  waiting: /^last 1$/,
  failed: /^work 1,work 1,last 1$/,
  cancelled: /^undo 1$/,
  "cleaning up": /^undo 1,undo [12]$/,
};

type Host = Remote<DurableHost>;

/** What a first process has left. */
interface Begun {
  readonly ids: readonly string[];
  readonly statuses: readonly RunStatus[];
}

/** A release stores collections and runs, and ends. Today's code opens them, and goes on. */
export async function openStored(
  release: Version,
  storage: Storage,
  end: "shutdown" | "crash",
): Promise<void> {
  await using old = await startDurable(release, { storage, role: "first" });
  const begun = await begin(old.host, runIds(1));
  const effects = await old.host.effects();
  if (end === "shutdown") await old.host.leave();
  await old[Symbol.asyncDispose]();

  await using today = await startDurable("today", { storage, role: "successor" });
  await goOn(today.host, begun, effects);
  const attempts = (await today.host.effects()).filter(({ run }) => stageOf(run) === "in a step");
  assert.equal(attempts[0]?.attempt, end === "crash" ? 2 : 1);
}

/** A release exports collections and runs from its memory. Today's code imports them, and goes on. */
export async function openExport(release: Version, storage: Storage): Promise<void> {
  await using old = await startDurable(release, { storage: { backend: "memory" }, role: "first" });
  const begun = await begin(old.host, runIds(1));
  const exports = await old.host.export();

  await using today = await startDurable("today", { storage, role: "successor" });
  assert.deepEqual(await today.host.import(exports), allStored(begun));
  await goOn(today.host, begun, await old.host.effects());
}

/** A node joins one of another version. Both use all keys, and then the first one leaves. */
export async function handOver(from: Version, to: Version, storage: Storage): Promise<void> {
  await using first = await startDurable(from, { storage, role: "first" });
  const sleeping = runIds(SLEEPING_COPIES, ["asleep"]);
  const begun = await begin(first.host, [...new Set([...runIds(SHARED_COPIES), ...sleeping])]);
  await using next = await startDurable(to, { storage, role: "successor", seeds: [first.addr] });
  // Runs that hang in a step stay with the first node until it leaves.
  const hasRuns = async () => (await next.host.effects()).length > 0;
  await eventually(hasRuns, { timeoutMs: 60_000 });

  await next.host.checkShelves(2);
  await next.host.changeShelves(2);
  await first.host.checkShelves(3);
  await first.host.changeShelves(3);
  await Promise.all([first.host.followShelves(4), next.host.followShelves(4)]);

  await checkResting(first.host, begun);
  await checkResting(next.host, begun);
  // Each node ends some runs of each resting stage. The last copy rests until the first has left.
  const copy = (n: number) => runIds(SHARED_COPIES, RESTING).filter((id) => id.endsWith(`/${n}`));
  const [byFirst, byNext] = [[...copy(0), ...copy(1)], copy(2)];
  await Promise.all([first.host.finishRuns(byFirst), next.host.finishRuns(byNext)]);
  await first.host.useGateway(next.addr, "waiting/0");
  await next.host.useGateway(first.addr, "waiting/1");
  const exports = await first.host.export();

  // These calls are open while their runs move.
  const moving = begun.ids.filter((id) => !RESTING.includes(stageOf(id)));
  await Promise.all([next.host.finishRuns(moving), first.host.leave()]);
  await next.host.finishRuns(copy(3));
  await next.host.checkShelves(4);
  await checkEnded(next.host, begun, await first.host.effects());

  await next.host.changeShelves(4);
  assert.deepEqual(await next.host.import(exports), allStored(begun));
  await next.host.checkShelves(4);
}

/** `force` asks for an upgrade while a release hosts the runs, and a release refuses a forced retry. */
export async function forceRuns(release: Version, storage: Storage): Promise<void> {
  const [failed, waiting] = ["failed/0", "waiting/0"];
  const options = { storage, role: "first" } as const;
  await using old = await startDurable(release, options);
  await old.host.beginRuns([failed, waiting]);
  await using today = await startDurable("today", { ...options, seeds: [old.addr] });
  await assert.rejects(today.host.force("retry", failed), {
    kind: "unsupported",
    message: /upgrade/,
  });
  await old.host.leave();
  await today.host.force("retry", failed);
  await today.host.force("cancel", waiting);
  await today.host.leave();

  await using back = await startDurable(release, options);
  await assert.rejects(back.host.statuses([failed]), /has version 2/);
  assert.equal((await back.host.statuses([waiting]))[0]?.state, "cancelled");
}

function startDurable(
  version: Version,
  options: DurableOptions,
): Promise<NodeProcess<DurableHost>> {
  return startNode<typeof start>(version, PROGRAM, options);
}

/** Changes the shelves in two rounds, and brings runs to their stages. */
async function begin(host: Host, ids: readonly string[]): Promise<Begun> {
  await host.changeShelves(0);
  await host.changeShelves(1);
  await host.beginRuns(ids);
  return { ids, statuses: await host.statuses(ids) };
}

/** Finds all that {@link begin} has left, changes the shelves once more, and ends the runs. */
async function goOn(host: Host, begun: Begun, earlier: readonly Effect[]): Promise<void> {
  // The runs that are due must continue without a call.
  const dueCount = begun.ids.filter((id) => !RESTING.includes(stageOf(id))).length;
  const hasContinued = async () =>
    new Set((await host.effects()).map(({ run }) => run)).size >= dueCount;
  await eventually(hasContinued, { timeoutMs: 60_000 });
  await host.checkShelves(2);
  await host.followShelves(2);
  await host.changeShelves(2);
  await host.checkShelves(3);
  await checkResting(host, begun);
  await host.finishRuns(begun.ids);
  await checkEnded(host, begun, earlier);
}

/** The resting runs have the status that the first process has given, with all its times. */
async function checkResting(host: Host, { ids, statuses }: Begun): Promise<void> {
  for (const [index, status] of (await host.statuses(ids)).entries()) {
    if (RESTING.includes(stageOf(ids[index]!))) assertSame(status, statuses[index]!);
  }
  assert.deepEqual(await host.runsIn("failed"), ids.filter((id) => stageOf(id) === "failed"));
}

/** No finished step has run again or has changed its record, and every other has kept its id. */
async function checkEnded(host: Host, begun: Begun, earlier: readonly Effect[]): Promise<void> {
  const effects = [...earlier, ...await host.effects()];
  for (const [index, { steps }] of (await host.statuses(begun.ids)).entries()) {
    const id = begun.ids[index]!;
    const own = effects.filter(({ run }) => run === id);
    const calls = own.map(({ step, attempt }) => `${step} ${attempt}`);
    assert.deepEqual(calls.slice(0, 4), ["first 1", "repeated 1", "repeated 1", "caught 1"], id);
    assert.match(calls.slice(4).join(), MIDDLE_CALLS[stageOf(id)], `${id} has called ${calls}`);
    const middle = own.filter(({ step }) => step === "work" || step === "undo");
    assert.ok(middle.every(({ stepId }) => stepId === middle[0]!.stepId), `${id} has a new stepId`);
    for (const [at, before] of begun.statuses[index]!.steps.entries()) {
      if (before.state === "done") assertSame(steps[at], before);
    }
  }
}

function allStored({ ids }: Begun): unknown[] {
  return [{ stored: SHELVES.length, skipped: 0 }, { stored: ids.length, skipped: 0 }];
}

/** Compares the fields that 0.2.0 reports. Later versions may add others. */
function assertSame(actual: unknown, expected: unknown): void {
  const fields = [
    ...["state", "steps", "stepCount", "waitingFor", "untaken", "outputLength", "error"],
    ...["name", "step", "kind", "attempts", "history", "nodeId", "startedAt", "endedAt", "dueAt"],
  ];
  const known = (value: unknown) => JSON.parse(JSON.stringify(value, fields));
  assert.deepEqual(known(actual), known(expected));
}
