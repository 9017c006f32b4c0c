/** Workers on several nodes share the rate limit of their group. */

import assert from "node:assert/strict";
import { sleep } from "../../../lib/base/platform/clock.ts";
import type * as pul from "../../../mod.ts";
import { overfullWindow, usedShare } from "../../queue/check/rate_checker.ts";
import { mend, strike } from "./queue_scenarios.ts";
import type { Scenario } from "./scenario.ts";
import { Shelf } from "./shelf.ts";
import type { Trial } from "./trial.ts";

const QUEUE = "limited";
const WINDOWS = 20;

/** What happens to a rate limit. */
export const RATE_LIMIT_SCENARIOS: readonly Scenario[] = [
  {
    name: "a rate limit while nothing fails",
    promise: "it holds in every window, and at least 90 % of it is used",
    share: 0.2,
    run: async (trial) => {
      const cluster = await trial.start(trial.int(1, 4));
      const limit = { count: trial.pick([1, 3, 20, 150]), perMs: trial.pick([200, 1_000, 3_000]) };
      cluster.delay({ minMs: 1, maxMs: Math.max(2, limit.perMs / 200) });
      const crew = new Crew(trial, limit, {});
      await crew.fill(0, (WINDOWS + 2) * limit.count);
      for (const index of trial.indexes) crew.start(index);
      await cluster.until(() => crew.starts.length > 0);
      await cluster.advance(WINDOWS * limit.perMs);
      assert.equal(overfullWindow(crew.starts, limit), undefined);
      const share = usedShare(crew.starts, limit, WINDOWS);
      assert.ok(share >= 0.9, `${share} of ${JSON.stringify(limit)} was used`);
    },
  },
  {
    name: "a rate limit on shared storage under kills, freezes and partitions",
    promise: "it holds in every window, and jobs go on afterwards",
    share: 0.1,
    run: async (trial) => {
      const cluster = await trial.start(trial.int(3, 5));
      const isRunning = (nodeId: string) =>
        cluster.nodes.some(({ system, state }) => system.nodeId === nodeId && state !== "killed");
      using shelf = new Shelf(`rate limit ${trial.seed}`, isRunning);
      await underFaults(trial, shelf.options, (crew) => strike(trial, crew));
    },
  },
  {
    name: "a rate limit in memory while nodes are killed, join and leave",
    promise: "it holds in every window, and jobs go on afterwards",
    share: 0.1,
    run: async (trial) => {
      await trial.start(trial.int(3, 5));
      await underFaults(trial, {}, async (crew) => {
        if (trial.running.length > 1) await trial.cluster.stop(trial.pick(trial.running));
        crew.start(await trial.add());
      });
    },
  },
];

/** Every other fault kills the node that keeps the limit, with its workers. */
async function underFaults(
  trial: Trial,
  storage: pul.QueueStorageOptions,
  otherFault: (crew: Crew) => Promise<void>,
): Promise<void> {
  const { cluster } = trial;
  const limit = { count: trial.int(1, 8), perMs: trial.pick([1_000, 7_000, 30_000]) };
  const crew = new Crew(trial, limit, storage);
  cluster.delay({ minMs: 1, maxMs: trial.int(2, 100) });
  await crew.fill(0, 400);
  for (const index of trial.indexes) crew.start(index);
  for (let faults = trial.int(1, 2); faults > 0; faults--) {
    await trial.wait(500, 10_000);
    const { buckets } = await cluster.run(
      trial.system(trial.pick(trial.running)).queue.stats(QUEUE, storage),
    );
    const owner = cluster.systems.find(({ nodeId }) => nodeId === buckets[0]?.nodeId);
    const victim = trial.running.find((index) => trial.system(index) === owner);
    if (victim !== undefined && trial.running.length > 1) cluster.kill(victim);
    await trial.wait(0, 20_000);
    await otherFault(crew);
    await trial.wait(1_000, 20_000);
    await mend(trial);
  }
  const before = crew.starts.length;
  await crew.fill(trial.pick(trial.running), 2 * limit.count);
  const isBusy = () => crew.starts.length > before + limit.count;
  await cluster.until(isBusy, { withinMs: 60_000 + 3 * limit.perMs });
  assert.equal(overfullWindow(crew.starts, limit), undefined);
}

/** The workers. Some of their jobs fail, are postponed or time out, and so start again. */
class Crew {
  /** On the clock of the simulation. */
  readonly starts: number[] = [];
  readonly #trial: Trial;
  readonly #limit: pul.RateLimit;
  readonly #options: pul.QueueWriteOptions;

  constructor(trial: Trial, limit: pul.RateLimit, storage: pul.QueueStorageOptions) {
    this.#trial = trial;
    this.#limit = limit;
    this.#options = { ...storage, numBuckets: trial.pick([1, 4]) };
  }

  async fill(index: number, length: number): Promise<void> {
    const { cluster } = this.#trial;
    const writer = await cluster.run(this.#trial.system(index).queue.write(QUEUE, this.#options));
    await cluster.run(writer.put(Array.from({ length }, (_, id) => ({ id }))));
  }

  start(index: number): void {
    const [trial, rateLimit] = [this.#trial, this.#limit];
    const timeoutMs = rateLimit.perMs / 4;
    const terms = {
      rateLimit,
      timeoutMs,
      concurrency: rateLimit.count,
      attempts: 2,
      leaseMs: 3_000,
    };
    trial.system(index).queue.work(QUEUE, async (_, job) => {
      this.starts.push(trial.cluster.now());
      await sleep(trial.clock(index), trial.int(0, 1.1 * timeoutMs), job.signal);
      const fate = trial.int(0, 9);
      if (fate === 0) job.postpone(rateLimit.perMs);
      else if (fate === 1) throw new Error("as planned");
    }, { ...this.#options, ...terms }).catch(() => {}); // a fault may strike while it starts
  }
}
