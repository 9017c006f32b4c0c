/** Entities whose nodes crash, freeze, join, leave and lose sight of each other. */

import assert from "node:assert/strict";
import type * as pul from "../../../mod.ts";
import { type Callers, IN_BACKOFF } from "../../entity/check/callers.ts";
import { LedgerCallers } from "../../entity/check/ledger_callers.ts";
import { SimulatedStorage, type Tamper } from "../../entity/check/simulated_storage.ts";
import { JOURNALS, LEDGERS, type Subject } from "../../entity/check/subjects.ts";
import type { Scenario } from "./scenario.ts";
import type { Trial } from "./trial.ts";

/** What happens to entities. */
export const ENTITY_SCENARIOS: readonly Scenario[] = [
  {
    name: "entities under crashes, freezes, partitions and joins",
    promise: "the stored state shows every answer, each key has one writer, and every timer runs",
    share: 0.5,
    run: async (trial) => assert.deepEqual((await underFaults(trial, LEDGERS)).slice(0, 5), []),
  },
  {
    name: "entities in a rolling restart",
    promise: "no call with a deadline of 10 s fails, on shared storage and in memory",
    share: 0.25,
    run: (trial) => restartInTurn(trial, LEDGERS),
  },
  {
    name: "collections and deletes under faults",
    promise: "collections are stored with their state, what is deleted stays deleted, and " +
      "read-only calls see what is stored",
    share: 0.5,
    run: async (trial) => assert.deepEqual((await underFaults(trial, JOURNALS)).slice(0, 5), []),
  },
  {
    name: "collections and deletes in a rolling restart",
    promise: "no call with a deadline of 10 s fails, on shared storage and in memory",
    share: 0.25,
    run: (trial) => restartInTurn(trial, JOURNALS),
  },
];

/** Runs one seed, in which no call may fail. */
export async function restartInTurn(trial: Trial, subject: Subject): Promise<void> {
  const cluster = await trial.start(trial.int(2, 4));
  cluster.delay({ minMs: 1, maxMs: trial.int(2, 50) });
  const storage = new SimulatedStorage(trial, 10);
  const run = new EntityRun(trial, subject, trial.pick([true, false]) ? storage : undefined, 400);
  for (const index of trial.indexes) {
    await trial.wait(1_000, 2_000);
    await cluster.run(run.callers.stop(trial.system(index)));
    await cluster.stop(index);
    await trial.wait(0, 1_000);
    await cluster.restart(index);
    run.join(index);
    await trial.converge();
  }
  assert.deepEqual((await run.end()).slice(0, 5), []);
  assert.deepEqual(run.callers.failures.slice(0, 5), []);
}

/** Runs one seed, and returns the promises that it has broken. */
export async function underFaults(
  trial: Trial,
  subject: Subject,
  tamper?: Tamper,
): Promise<string[]> {
  const { maxSkewMs = 0 } = subject;
  const configure = (options: pul.InitOptions) =>
    maxSkewMs === 0 ? options : withClockAhead(options, trial.int(0, maxSkewMs));
  const cluster = await trial.start(trial.int(2, 4), { configure });
  cluster.delay({ minMs: 1, maxMs: trial.int(2, 200) });
  const storage = new SimulatedStorage(trial, trial.int(1, 150), tamper);
  const run = new EntityRun(trial, subject, storage, 3_000);
  for (let faults = trial.int(2, 4); faults > 0; faults--) {
    await trial.wait(500, 2_000);
    if (trial.running.length > 0) await strike(trial, run, storage, subject);
    await trial.wait(0, 20_000);
  }
  storage.isFlaky = false;
  storage.outage = { until: 0, delayMs: 0 };
  for (const node of cluster.nodes) node.thaw();
  cluster.heal();
  return await run.end();
}

function withClockAhead(options: pul.InitOptions, aheadMs: number): pul.InitOptions {
  const inner = options.clock!;
  const clock: pul.Clock = {
    now: () => inner.now(),
    wallTime: () => inner.wallTime() + aheadMs,
    defer: (callback) => inner.defer(callback),
    setTimer: (callback, delayMs) => inner.setTimer(callback, delayMs),
  };
  return { ...options, clock };
}

async function strike(
  trial: Trial,
  run: EntityRun,
  storage: SimulatedStorage,
  subject: Subject,
): Promise<void> {
  const { cluster, running } = trial;
  const victim = trial.pick(running);
  const now = trial.clock(victim).wallTime();
  const hitting = (indexes: readonly number[], fault: () => unknown) => () => {
    for (const index of indexes) subject.onFault?.(trial.system(index).nodeId, now);
    return fault();
  };
  const partition = hitting(trial.indexes, () => cluster.partition(...trial.halves()));
  const outage = () => {
    storage.outage = { until: now + trial.int(3_000, 25_000), delayMs: trial.pick([0, 10_000]) };
  };
  await trial.pick<() => unknown>([
    partition,
    partition,
    () => cluster.heal(),
    hitting(
      trial.indexes,
      () => running.forEach((other) => other !== victim && cluster.cut(victim, other)),
    ),
    hitting([victim], () => cluster.freeze(victim, trial.int(1_000, 30_000))),
    hitting([victim], () => running.length > 1 && cluster.kill(victim)),
    hitting([victim], () => running.length > 1 && cluster.stop(victim)),
    async () => run.join(await trial.add()),
    () => storage.isFlaky = true,
    ...subject.hasOutages ? [outage, outage] : [],
  ])();
}

/** Every node hosts the class and calls it. */
class EntityRun {
  readonly callers: Callers;
  readonly #trial: Trial;
  readonly #subject: Subject;
  readonly #options: Parameters<Subject["declare"]>[0];
  readonly #maxPauseMs: number;

  /** @param storage Without it, the nodes keep the entities in memory. */
  constructor(
    trial: Trial,
    subject: Subject,
    storage: SimulatedStorage | undefined,
    maxPauseMs: number,
  ) {
    this.callers = new subject.Callers(trial, trial.int(1, 5));
    if (storage && this.callers instanceof LedgerCallers) this.callers.writes = storage.writes;
    const full = storage?.watchedBackend(subject.watcher);
    const backend = (subject === LEDGERS ? storage?.plainBackend : full) ?? "memory";
    this.#subject = subject;
    this.#trial = trial;
    this.#options = { backend, idleMs: trial.pick([200, 60_000]), maxAwake: trial.pick([1, 100]) };
    this.#maxPauseMs = maxPauseMs;
    for (const index of trial.indexes) this.join(index);
  }

  join(index: number): void {
    const system = this.#trial.system(index);
    this.#subject.declare({ ...this.#options, system });
    this.callers.start(system, this.#trial.clock(index), this.#maxPauseMs);
  }

  async end(): Promise<string[]> {
    const [trial, { callers }] = [this.#trial, this];
    const { cluster } = trial;
    await trial.converge();
    // A killed node owns its keys until it is declared dead, and they cannot be inspected.
    const isSuspect = ({ status }: pul.Member) => status === "suspect";
    await cluster.until(() => !cluster.systems.some((system) => system.members().some(isSuspect)));
    // The faults may have hit every call so far. The healed cluster then has to answer one.
    const hasAnswered = () =>
      callers.calls.filter(({ ended }) => ended !== undefined).length > callers.failures.length;
    if (!hasAnswered()) await cluster.until(hasAnswered);
    await cluster.run(Promise.all(cluster.systems.map((system) => callers.stop(system))));
    // Timers that met a failing storage wait for their backoff.
    for (let looks = 1;; looks++) {
      await trial.wait(5_000);
      const violations = await cluster.run(callers.violations(trial.pick(cluster.systems)));
      const isPaused = violations.every((violation) => violation.includes(IN_BACKOFF));
      if (violations.length === 0 || looks >= (isPaused ? 120 : 8)) return violations;
    }
  }
}
