/** The timers of a worker, on a clock of their own. */

import assert from "node:assert/strict";
import * as pul from "../../../../mod.ts";
import { type Clock, systemClock, type Timer } from "../../../../lib/base/platform/clock.ts";
import { test } from "../../../harness.ts";

test("the timeout of a hanging job does not keep the process alive after its shutdown", async () => {
  const timeoutMs = 3_456_789;
  const timeouts = new Set<Timer>();
  const clock: Clock = {
    ...systemClock,
    setTimer(callback, delayMs) {
      if (delayMs !== timeoutMs) return systemClock.setTimer(callback, delayMs);
      const timer = { cancel: () => void timeouts.delete(timer) };
      timeouts.add(timer);
      return timer;
    },
  };
  await using system = await pul.actorSystem({
    storage: "memory",
    clock,
    logger: pul.silentLogger,
  });
  await (await system.queue.write("q")).put({ id: 1 });
  const began = Promise.withResolvers<void>();
  const hang = () => new Promise(() => began.resolve());
  const worker = await system.queue.work("q", hang, { timeoutMs });
  await began.promise;
  assert.equal(timeouts.size, 1);
  await worker.close({ timeoutMs: 1 });
  assert.equal(timeouts.size, 0);
});
