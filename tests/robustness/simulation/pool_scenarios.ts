/** Drivers of a pool, while nodes and links fail or members hang. */

import assert from "node:assert/strict";
import { isPulsingError } from "../../../lib/base/errors.ts";
import { sleep } from "../../../lib/base/platform/clock.ts";
import type * as pul from "../../../mod.ts";
import {
  idsOf,
  membersOn,
  range,
  Scorer,
  type ScorerProxy,
  Sleeper,
  type SleeperPool,
} from "../../pool/pool_actors.ts";
import type { Scenario } from "./scenario.ts";
import type { Trial } from "./trial.ts";

const REPEATED = "an item ran again";
const USED_UP = "an item used up its attempts";
const COMPLETE = "all items were mapped";
const REPLACED = "a stuck member was replaced";
const OUTWAITED = "a call was answered after it had waited for longer than stuckMs";

export const POOL_SCENARIOS: readonly Scenario[] = [
  {
    name: "a pool under crashes and partitions",
    promise: "$map yields each result once, and throws only when an item has used up its attempts",
    cases: [REPEATED, USED_UP, COMPLETE],
    run: async (trial) => {
      const cluster = await trial.start(trial.int(2, 4));
      const driver = await cluster.add({ isVisitor: trial.int(0, 1) === 1 });
      const pool = await cluster.run(Scorer.pool({
        system: driver.system,
        placement: "remote",
        ...trial.pick([{}, { size: 1 }, { size: 3 }, { size: 8 }]),
        callsPerMember: trial.int(1, 3),
      }));
      const mapped = mapItems(trial, pool);
      mapped.catch(() => {}); // awaited below
      await breakThings(trial, driver.index);
      await cluster.run(mapped, { withinMs: 600_000 });
      await trial.converge();
      await trial.wait(30_000);
      const running = await membersOn(...cluster.systems);
      const listed = pool.$members().map(({ $ref }) => $ref.actorId);
      assert.deepEqual(running.map(({ actorId }) => actorId).sort(), listed.sort());
      assert.ok(listed.length > 0);
      if (trial.int(0, 1) === 1) await cluster.run(pool.$stop());
      else cluster.kill(driver.index);
      await trial.wait(60_000);
      assert.deepEqual(await membersOn(...cluster.systems), []);
    },
  },
  {
    name: "a pool with calls that never return",
    promise: "stuck members are replaced, and none for which a caller still waits",
    cases: [REPLACED, OUTWAITED],
    run: async (trial) => {
      const cluster = await trial.start(trial.int(1, 2));
      const size = trial.int(1, 3);
      const pool = await cluster.run(Sleeper.pool({
        system: trial.system(0),
        placement: trial.system(trial.pick(trial.indexes)).nodeId,
        size,
        callsPerMember: trial.int(1, 3),
        stuckMs: STUCK_MS,
      }));
      const before = idsOf(pool);
      const calls = [...range(trial.int(4, 16))].map(() => callAndGiveUp(trial, pool));
      await cluster.run(Promise.all(calls));
      await trial.wait(10 * STUCK_MS);
      const running = await membersOn(...cluster.systems);
      assert.deepEqual(running.map(({ actorId }) => actorId).sort(), idsOf(pool).sort());
      const answers = pool.$members().map((one) => one.$with({ timeoutMs: 100 }).sleep(1));
      assert.equal((await cluster.run(Promise.all(answers))).length, size);
      if (idsOf(pool).some((id) => !before.includes(id))) trial.reach(REPLACED);
      await cluster.run(pool.$stop());
    },
  },
];

const STUCK_MS = 200;

/** Makes one drawn call. It must be answered, or end because its caller has given up. */
async function callAndGiveUp(trial: Trial, pool: SleeperPool): Promise<void> {
  const clock = trial.clock(0);
  const way = trial.pick(["call", "item", "nested", "stream", "member"] as const);
  // A call past the pool never hangs: the pool does not learn of that.
  const ms = trial.pick(way === "member" ? [1, 500] : [1, 50, 500, 900, Infinity]);
  const patienceMs = trial.pick([20, 100, 1_000, 2_500]);
  const isBySignal = way === "stream" || trial.int(0, 1) === 1;
  await sleep(clock, trial.int(0, 1_500));
  const controller = new AbortController();
  const timer = clock.setTimer(() => controller.abort(new Error("enough")), patienceMs);
  const options = isBySignal ? { signal: controller.signal } : { timeoutMs: patienceMs };
  const limited = pool.$with(options);
  const began = clock.now();
  try {
    if (way === "call") await limited.sleep(ms);
    else if (way === "stream") await Array.fromAsync(limited.ticks(ms));
    else if (way === "member") await limited.$members()[0]?.sleep(ms);
    else {
      const work = (one: Pick<SleeperPool, "sleep">) => (way === "item" ? one : limited).sleep(ms);
      await Array.fromAsync(limited.$map([0], work, { attempts: 1 }));
    }
    if (clock.now() - began > ms + STUCK_MS) trial.reach(OUTWAITED);
  } catch (error) {
    if (error !== controller.signal.reason && !isPulsingError(error, "timeout")) throw error;
  } finally {
    timer.cancel();
  }
}

/** Maps items, and checks the results against what the members have begun. */
async function mapItems(trial: Trial, pool: pul.Pool<InstanceType<typeof Scorer>>): Promise<void> {
  const items = [...range(trial.int(20, 300))];
  const durations = items.map(() => trial.int(1, 1_500));
  const options = { ordered: trial.int(0, 1) === 1, attempts: trial.int(1, 3) };
  const attempts = items.map(() => 0);
  const work = async (scorer: ScorerProxy, item: number) => {
    try {
      return await scorer.after(durations[item]!, item);
    } catch (error) {
      const mayHaveRun = ["node-lost", "call-interrupted"].includes(
        (error as pul.PulsingError).kind,
      );
      if (mayHaveRun) attempts[item]!++;
      throw error;
    }
  };
  const results: number[] = [];
  try {
    for await (const result of pool.$map(items, work, options)) results.push(result);
    assert.equal(results.length, items.length);
    assert.ok(Math.max(...attempts) < options.attempts);
    trial.reach(COMPLETE);
  } catch (error) {
    const [, index] = /^Cannot map the item at index (\d+)/.exec((error as Error).message) ?? [];
    if (index === undefined) throw error;
    assert.equal(attempts[Number(index)], options.attempts);
    trial.reach(USED_UP);
  }
  assert.equal(new Set(results).size, results.length);
  if (options.ordered) assert.deepEqual(results, items.slice(0, results.length));
  if (results.some((item) => attempts[item]! > 0)) trial.reach(REPEATED);
}

/** Crashes, stops, adds and parts nodes. Node 0 stays, so that the driver finds the cluster again. */
async function breakThings(trial: Trial, driver: number): Promise<void> {
  const { cluster } = trial;
  for (let faults = trial.int(1, 5); faults > 0; faults--) {
    await trial.wait(0, 1_000);
    const victim = trial.pick(trial.running.filter((index) => index !== 0 && index !== driver));
    const fault = trial.pick(["crash", "stop", "join", "partition", "cut", "freeze"]);
    if (fault === "join") await trial.add();
    else if (fault === "partition") cluster.partition(...trial.halves());
    else if (fault === "cut") cluster.cut(driver, victim);
    else if (fault === "freeze") cluster.freeze(victim);
    else if (fault === "crash") cluster.kill(victim);
    else await cluster.stop(victim);
    await trial.wait(0, 30_000);
    cluster.heal();
    cluster.thaw(victim);
    if (fault === "crash" || fault === "stop") await cluster.restart(victim);
  }
}
