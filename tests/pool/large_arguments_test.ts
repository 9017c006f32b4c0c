/** A pool paces its starts, so that the sum of its members' arguments does not matter. */

import assert from "node:assert/strict";
import * as pul from "../../mod.ts";
import { test } from "../harness.ts";
import { Meeter, pause, quietCluster, Scorer, spreadOf } from "./pool_actors.ts";

const limits = { maxHeldBytes: 1_000_000, outboxCapacityBytes: 100_000 };
const weights = new Uint8Array(300_000);
const placement = "remote";

/** How many members have been constructed, on whatever simulated node. */
let made = 0;

const Model = pul.remote(
  class Model {
    readonly #peers: number;
    #weights: Uint8Array;
    constructor(weights: Uint8Array, peers = 0) {
      made++;
      this.#weights = weights;
      this.#peers = peers;
    }
    /** Takes a second, and then waits until its peers exist. */
    async onStart() {
      do await pause(pul.context().system, 1_000); while (made < this.#peers);
    }
    load(weights: Uint8Array) {
      this.#weights = weights;
    }
    size() {
      return this.#weights.length;
    }
  },
  { name: "LargeModel" },
);

function startCluster(size: number, options = {}) {
  made = 0;
  return quietCluster(size, { limits, ...options });
}

test("a pool starts however large its arguments are in sum, and takes new ones in turn", async () => {
  await using cluster = await startCluster(2);
  const { system } = cluster.at(0);
  await using pool = await Model.pool({ system, size: 100, placement, args: [weights] });
  assert.equal(made, 100);
  const others = new Uint8Array(400_000);
  for (const one of pool.$members()) await one.load(others);
  const sizes = await Promise.all(pool.$members().map((one) => one.size()));
  assert.deepEqual(sizes, Array(100).fill(400_000));
});

test("a pool makes large arguments only when the earlier ones have arrived", async () => {
  await using cluster = await startCluster(2);
  const arrived: number[] = [];
  const args = (): [Uint8Array] => {
    arrived.push(made);
    return [weights];
  };
  await using _pool = await Model.pool({ system: cluster.at(0).system, size: 6, placement, args });
  assert.deepEqual(arrived, [0, 1, 2, 3, 4, 5]);
});

test("members whose arguments a link can hold together can wait for each other", async () => {
  for (const [size, bytes] of [[4, 300_000], [2, 900_000], [50, 10]] as const) {
    await using cluster = await startCluster(3);
    const { systems, systems: [system] } = cluster;
    const args = [new Uint8Array(bytes), 2 * size] as const;
    const options = { system, size: 2 * size, placement, args, timeoutMs: 10_000 } as const;
    await using pool = await Model.pool(options);
    assert.deepEqual(spreadOf(pool, systems), [0, size, size]);
  }
});

test("replacements with large arguments all start, and leave room for calls", async () => {
  const warnings = new Set<string>();
  const logger = { ...pul.silentLogger, warn: (text: string) => void warnings.add(text) };
  await using cluster = await startCluster(3, { logger });
  const { systems, systems: [system] } = cluster;
  await using pool = await Model.pool({ system, size: 24, placement, args: [weights] });
  const survivor = pool.$members().find(({ $ref }) => $ref.nodeId === systems[1]!.nodeId)!;
  cluster.kill(2);
  for (let n = 0; n < 200; n++) {
    await cluster.advance(200);
    assert.equal(await survivor.size(), weights.length);
  }
  assert.deepEqual(spreadOf(pool, systems), [0, 24, 0]);
  assert.ok(!warnings.has("a member of a pool did not start"));
});

test("starts that wait for a node which is lost go to another", async () => {
  await using cluster = await startCluster(3);
  const { systems, systems: [system] } = cluster;
  const starting = Model.pool({ system, size: 24, placement, args: [weights] });
  await cluster.advance(1_500);
  cluster.kill(2);
  await using pool = await cluster.run(starting);
  assert.deepEqual(spreadOf(pool, systems), [0, 24, 0]);
});

test("two pools with large arguments start on one node at the same time", async () => {
  await using cluster = await startCluster(2);
  const options = { system: cluster.at(0).system, size: 12, placement, args: [weights] } as const;
  const pools = await Promise.all([Model.pool(options), Model.pool(options)]);
  assert.deepEqual(pools.map((pool) => pool.$members().length), [12, 12]);
});

test("a pool whose start is aborted makes no more arguments", async () => {
  await using cluster = await startCluster(2);
  const abort = new AbortController();
  const indexes: number[] = [];
  const args = (index: number): [Uint8Array] => {
    indexes.push(index);
    return [weights];
  };
  const { system } = cluster.at(0);
  const starting = Model.pool({ system, size: 24, placement, args, signal: abort.signal });
  await cluster.advance(500);
  abort.abort(new RangeError("enough"));
  await assert.rejects(starting, RangeError);
  await cluster.advance(10_000);
  assert.deepEqual([indexes.length, made], [4, 3]);
});

test("a pool in threads starts however large its arguments are in sum", async () => {
  await using system = await pul.actorSystem({ workers: 1, limits });
  await using pool = await Scorer.pool({ system, size: 24, placement: "worker", args: [weights] });
  assert.equal(pool.$members().length, 24);
});

test("members in different threads can wait for each other, however large their arguments", async () => {
  await using system = await pul.actorSystem({ workers: 3, limits });
  const size = 3;
  let count = 0;
  const barrier = await system.spawn({
    receive(message) {
      if (message === "here") count++;
      return count === size;
    },
  });
  const args = [barrier, new Uint8Array(1_200_000)] as const;
  await using pool = await Meeter.pool({
    system,
    size,
    placement: "worker",
    args,
    timeoutMs: 30_000,
  });
  assert.equal(pool.$members().length, size);
});
