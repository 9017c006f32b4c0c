/** `$changes` in the client: a slow page, or one on a slow line, skips to the latest state. */

import assert from "node:assert/strict";
import { Frame } from "../../lib/client/protocol/frames.ts";
import { ItemReceiver, WINDOW_BYTES } from "../../lib/client/protocol/item_flow.ts";
import { decode, encode } from "../../lib/client/protocol/values.ts";
import { ManualClock } from "../../lib/testing/time/manual_clock.ts";
import * as pul from "../../mod.ts";
import { eventually, test } from "../harness.ts";
import { NO_HEARTBEAT, openPage, Score, TRANSPORTS } from "./page.ts";
import { RawConnection } from "./raw_connection.ts";
import { startRelay } from "./relay.ts";
import { startSite } from "./site.ts";

async function start(methods: string[] = []) {
  const entities = { Score: ["$changes", "add"] };
  const resumable = { Score: methods };
  const site = await startSite({
    actors: { desk: ["add"] },
    entities,
    resumable,
    limits: NO_HEARTBEAT,
  });
  return Object.assign(site, {
    score: pul.entity(Score, { name: "Score", system: site.system }).at("a"),
  });
}

for (const transport of TRANSPORTS) {
  for (const resumable of [[], ["$changes"]]) {
    const kind = resumable.length > 0 ? "resumable $changes" : "$changes";
    test(`client by ${transport}: a slow reader of ${kind} skips states, also after a cut`, async () => {
      await using site = await start(resumable);
      await using relay = await startRelay(site.addr);
      await using page = await openPage(relay.url, { transport, connectTimeoutMs: 60_000 });
      const score = page.cluster.entity<Score>("Score").at("a");
      const changes = score.$changes();
      await changes.next();
      for (const points of [40, 81]) {
        for (let n = 0; n < 40; n++) await score.add();
        await page.clock.advance(50);
        let reads = 1;
        while ((await changes.next()).value?.points !== points) reads++;
        assert.ok(reads <= 20, `${reads} states were read`);
        relay.cut();
        await site.score.add();
        let isCurrent = false;
        const reading = eventually(async () => (await changes.next()).value?.points === points + 1);
        await Promise.all([reading.then(() => isCurrent = true), page.until(() => isCurrent)]);
      }
    });
  }
}

test("client: a reader gets each state of a batch, until it is behind", async () => {
  const skipClock = new ManualClock();
  const items = new ItemReceiver({ skipClock, decode, grant() {}, cancel() {} }, WINDOW_BYTES);
  const read = async () => (await items.pull()).value;
  await skipClock.advance(1_000);
  const waiting = read();
  for (let state = 1; state <= 6; state++) items.push(encode(state));
  assert.deepEqual([await waiting, await read(), await read()], [1, 2, 3]);
  await skipClock.advance(50);
  assert.equal(await read(), 6);
  for (const state of [7, 8]) items.push(encode(state));
  assert.deepEqual([await read(), await read()], [7, 8]);
});

test("gateway: only a client that asks for it gets few states ahead of its credit", async () => {
  await using site = await start();
  const states = { small: 0, full: 0 };
  using small = await RawConnection.open(site.app);
  using full = await RawConnection.open(site.app);
  small.onFrame = (kind) => kind === Frame.item && states.small++;
  full.onFrame = (kind) => kind === Frame.item && states.full++;
  const call = ["entity", 'Score/"a"', "$changes", encode([]), undefined, undefined, undefined];
  small.write(Frame.call, 1, [...call, undefined, true]);
  full.write(Frame.call, 1, call);
  await eventually(() => states.small === 1 && states.full === 1);
  small.write(Frame.credit, 1, 262_144); // as after a resume
  for (let points = 1; points <= 30; points++) {
    await site.score.add();
    await eventually(() => states.full === points + 1);
  }
  assert.ok(states.small <= 17, `${states.small} states were sent`);
  small.write(Frame.credit, 1, 4_096);
  await eventually(() => Object(small.last.get(1)?.value).points === 30);
});
