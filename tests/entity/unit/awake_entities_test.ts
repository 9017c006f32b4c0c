/** Which entities sleep beside busy ones, and how many the decision looks at. */

import assert from "node:assert/strict";
import {
  AwakeEntities,
  type AwakeEntity,
} from "../../../lib/services/entity/host/awake_entities.ts";
import { ManualClock } from "../../../lib/testing/mod.ts";
import { test } from "../../harness.ts";

const BYTES = 10;
const IDLE_MS = 60_000;
/** Each has room for 100 entities. */
const LIMITS = [{ maxAwake: 100 }, { maxAwakeBytes: 100 * BYTES }];

class Occupant implements AwakeEntity {
  readonly cacheBytes = 0;
  idleFactor = 1;
  isBusy = false;
  isAsleep = false;
  visits = 0;

  get isIdle(): boolean {
    this.visits++;
    return !this.isBusy;
  }

  dropCache(): void {}

  sleep(): void {
    this.isAsleep = true;
  }
}

function start(limit = {}) {
  const clock = new ManualClock();
  const bounds = { idleMs: IDLE_MS, maxAwake: Infinity, maxAwakeBytes: Infinity, ...limit };
  const awake = new AwakeEntities(bounds, clock);
  async function add(count: number, fields: Partial<Occupant> = {}): Promise<Occupant[]> {
    const added = Array.from({ length: count }, () => Object.assign(new Occupant(), fields));
    for (const one of added) {
      awake.add(one, BYTES);
      await clock.advance(20);
    }
    return added;
  }
  return { clock, awake, add };
}

const mostVisits = (all: Occupant[]) => Math.max(...all.map(({ visits }) => visits));

test("making room looks at a busy entity once, however many others come and go", async () => {
  for (const limit of LIMITS) {
    const { add } = start(limit);
    const busy = await add(150, { isBusy: true });
    await add(200);
    assert.equal(mostVisits(busy), 1);
    assert.ok(busy.every(({ isAsleep }) => !isAsleep));
  }
});

test("entities that fall idle do not make a sweep look again at those that must stay", async () => {
  for (const fields of [{ isBusy: true }, { idleFactor: 3 }]) {
    const { add, clock, awake } = start();
    const staying = await add(10, fields);
    await add(200);
    await clock.advance(IDLE_MS);
    assert.deepEqual([awake.size, mostVisits(staying)], [10, 1]);
    await clock.advance(2 * IDLE_MS);
    assert.equal(awake.size, fields.isBusy ? 10 : 0);
  }
});

test("busy entities leave a tenth of a limit to those that were used last, and no more", async () => {
  for (const limit of LIMITS) {
    for (const [busy, room] of [[0, 100], [50, 50], [95, 10], [300, 10]] as const) {
      const { add, awake } = start(limit);
      await add(busy, { isBusy: true });
      const others = await add(200);
      assert.deepEqual(others.filter(({ isAsleep }) => !isAsleep), others.slice(-room));
      assert.deepEqual([awake.size, awake.bytes], [busy + room, (busy + room) * BYTES]);
    }
  }
});

test("the limits hold again when busy entities have finished, with or without a use", async () => {
  for (const limit of LIMITS) {
    for (const isUsed of [true, false]) {
      const { add, awake, clock } = start(limit);
      const busy = await add(300, { isBusy: true });
      awake.resize(busy[0]!, 50 * BYTES);
      awake.delete(busy[1]!);
      for (const one of busy) {
        one.isBusy = false;
        if (isUsed) awake.touch(one);
      }
      if (!isUsed) awake.onTick();
      await clock.advance(20);
      assert.ok(awake.size <= 100, `${awake.size}`);
      await clock.advance(IDLE_MS);
      assert.deepEqual([awake.size, awake.bytes], [0, 0]);
    }
  }
});
