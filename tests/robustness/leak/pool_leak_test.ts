/** The memory of a pool does not grow with its items or its calls. */

import assert from "node:assert/strict";
import process from "node:process";
import * as pul from "../../../mod.ts";
import { test } from "../../harness.ts";
import { range, Scorer } from "../../pool/pool_actors.ts";
import { repetitions } from "../../tools/test_length.ts";
import { collect } from "./collector.ts";

const ITEMS = repetitions({ short: 50_000, long: 1_000_000 });

function heapBytes(): number {
  collect();
  return process.memoryUsage().heapUsed;
}

for (const ordered of [true, false]) {
  test(`$map holds constant memory, also behind a slow first item (ordered: ${ordered})`, async () => {
    await using there = await pul.actorSystem({ addr: "127.0.0.1:0" });
    await using system = await pul.actorSystem({ seeds: [there.addr!], logger: pul.silentLogger });
    await using pool = await Scorer.pool({ system, size: 4, callsPerMember: 16 });
    let read = 0;
    let taken = 0;
    let mostAhead = 0;
    const results = pool.$map(range(ITEMS), (scorer, n) => {
      read = n + 1;
      mostAhead = Math.max(mostAhead, read - taken);
      return n === 0 ? scorer.after(1_000, n) : scorer.echo(n);
    }, { ordered });
    const heaps: number[] = [];
    for await (const _ of results) {
      taken++;
      if (taken === ITEMS / 4 || taken === ITEMS - 1) heaps.push(heapBytes());
    }
    assert.equal(taken, ITEMS);
    assert.ok(mostAhead <= 16 * 64 + 1, `${mostAhead} items were ahead`);
    assert.ok(heaps[1]! - heaps[0]! < 2_000_000, `the heap went from ${heaps[0]} to ${heaps[1]}`);
  });
}
