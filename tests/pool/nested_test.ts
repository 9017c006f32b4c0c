/** Calls of a pool, and further loops, inside the function of its `$map`. */

import assert from "node:assert/strict";
import * as pul from "../../mod.ts";
import { test } from "../harness.ts";
import { pause, quietCluster, range, Scorer } from "./pool_actors.ts";

/** Answers with how many calls it has at once. */
const Gauge = pul.remote(
  class Gauge {
    #calls = 0;
    async load() {
      const calls = ++this.#calls;
      await pause(pul.context().system, 10);
      this.#calls--;
      return calls;
    }
  },
);

test("a call of the pool inside $map is answered when all members have items", async () => {
  for (const placement of ["local", "remote"]) {
    await using cluster = await quietCluster(2);
    const system = cluster.systems[0]!;
    await using pool = await Scorer.pool({ system, size: 2, placement });
    const results = pool.$map(range(10), async (_one, n) => {
      await pause(system, 1);
      return [await pool.echo(n), await Array.fromAsync(pool.count(2))];
    });
    assert.deepEqual(await Array.fromAsync(results), [...range(10)].map((n) => [n, [0, 1]]));
  }
});

test("a call inside $map takes a free member, or else the item's own", async () => {
  await using system = await pul.actorSystem();
  await using pool = await Scorer.pool({ system, size: 2, args: (index) => [index] });
  const results = pool.$map([0], async (one) => {
    await pause(system, 0);
    const answers = await Promise.all([one.who(), pool.who(), pool.who()]);
    return answers.map(({ tag }) => tag);
  });
  assert.deepEqual(await Array.fromAsync(results), [[0, 1, 0]]);
});

test("loops inside $map end at any depth, and a member keeps to callsPerMember", async () => {
  await using cluster = await quietCluster(1);
  const system = cluster.systems[0]!;
  for (const [size, callsPerMember] of [[1, 1], [3, 1], [2, 2]] as const) {
    await using pool = await Gauge.pool({ system, size, callsPerMember });
    const loads = async (depth: number): Promise<number[]> => {
      await pause(system, 1);
      if (depth === 0) return await Promise.all([pool.load(), pool.load(), pool.load()]);
      return (await Array.fromAsync(pool.$map(range(3), () => loads(depth - 1)))).flat();
    };
    const seen = await cluster.run(loads(3));
    assert.equal(seen.length, 81);
    assert.equal(Math.max(...seen), callsPerMember);
  }
});

test("an item still holds its member inside the loop of another pool", async () => {
  await using cluster = await quietCluster(1);
  const system = cluster.systems[0]!;
  await using outer = await Scorer.pool({ system });
  await using inner = await Scorer.pool({ system });
  const results = outer.$map(
    [1, 2],
    (_one, n) => Array.fromAsync(inner.$map([n], (_other, m) => outer.echo(m))),
  );
  assert.deepEqual(await Array.fromAsync(results), [[1], [2]]);
});

test("a call that an item makes after its end waits like any other", async () => {
  await using cluster = await quietCluster(1);
  const system = cluster.systems[0]!;
  await using pool = await Gauge.pool({ system });
  const [late] = await Array.fromAsync(
    pool.$map([0], () => ({ load: pause(system, 5).then(() => pool.load()) })),
  );
  assert.deepEqual(await cluster.run(Promise.all([pool.load(), late!.load])), [1, 1]);
});

test("a call inside $map whose item has lost its member goes to the replacement", async () => {
  await using cluster = await quietCluster(2);
  const system = cluster.systems[0]!;
  await using pool = await Scorer.pool({ system, placement: "remote" });
  const results = pool.$map([1], async (one, n) => {
    await one.$kill();
    return await pool.echo(n);
  });
  assert.deepEqual(await Array.fromAsync(results), [1]);
});

test("an item can call the pool while it reads a stream of the pool", async () => {
  await using cluster = await quietCluster(2);
  for (const placement of ["local", "remote"]) {
    await using pool = await Scorer.pool({ system: cluster.systems[0], size: 2, placement });
    const results = pool.$map(range(4), () => Array.fromAsync(pool.count(2), (n) => pool.echo(n)));
    assert.deepEqual(await Array.fromAsync(results), Array(4).fill([0, 1]));
  }
});

test("a pool that drains answers the calls and loops of its open items, and no others", async () => {
  await using cluster = await quietCluster(1);
  const system = cluster.systems[0]!;
  const pool = await Scorer.pool({ system });
  const results = Array.fromAsync(pool.$map([1], async (_one, n) => {
    await pause(system, 100);
    return [await pool.echo(n), await Array.fromAsync(pool.$map([2, 3], (one, m) => one.echo(m)))];
  }));
  await cluster.advance(10);
  const drained = pool.$stop({ drain: true });
  await assert.rejects(pool.echo(0), { kind: "actor-stopped" });
  assert.deepEqual(await cluster.run(results), [[1, [2, 3]]]);
  await drained;
});
