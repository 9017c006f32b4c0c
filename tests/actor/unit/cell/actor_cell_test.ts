/** What an actor does to itself while it starts or ends. */

import assert from "node:assert/strict";
import { ManualClock } from "../../../../lib/testing/mod.ts";
import * as pul from "../../../../mod.ts";
import { test } from "../../../harness.ts";

test("an actor whose constructor stops it has ended, and its name is free", async () => {
  await using system = await pul.actorSystem();
  class StopsItself {
    constructor() {
      void system.stop("short");
    }
    hello() {
      return "hello";
    }
  }
  const actor = await system.spawnClass(StopsItself, { name: "short" });
  await assert.rejects(actor.hello(), { kind: "actor-stopped" });
  const next = await system.spawn({ receive: () => "next" }, { name: "short" });
  assert.equal(await next.ask("who"), "next");
});

test("a delayed call made during a restart does not reach the new object", async () => {
  const clock = new ManualClock();
  await using system = await pul.actorSystem({ clock, logger: pul.silentLogger });
  let calls = 0;
  class Delaying {
    onStart(_id: pul.ActorId, context: pul.CellContext) {
      const callLater = () => context.delayed<Delaying>(5).called();
      context.signal.addEventListener("abort", callLater, { once: true });
    }
    called() {
      calls++;
    }
    fail() {
      throw new Error("on purpose");
    }
  }
  const options = { restartPolicy: "on-failure", minBackoffMs: 0, maxBackoffMs: 0 } as const;
  const actor = await system.spawnClass(Delaying, options);
  await assert.rejects(actor.fail());
  await clock.advance(10);
  assert.equal(calls, 0);
});
