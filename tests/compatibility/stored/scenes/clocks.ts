/** A sleep and a timer that began by a clock that was an hour fast, and was then corrected. */

import { pul } from "../../released/package.ts";
import { assertCalls, reach, type Scene, type Stage, until } from "../scene.ts";
import { setClock, SOON_MS, TIMES } from "../times.ts";

/** The node of today must not start near the end of a period, or the timer would ring twice. */
const EVERY_MS = SOON_MS + 600_000;

export function declare(stage: Stage): Scene {
  const { place, calls } = stage;

  class Bell {
    state = {};
    async set(): Promise<void> {
      await pul.context().schedule<Bell>("ring", { everyMs: EVERY_MS }).ring();
    }
    ring(): void {
      calls.push("ring");
    }
  }

  const bell = pul.entity(Bell, { ...place, name: "Bell" }).at("1");
  const nap = pul.workflow("nap", async (run) => {
    await Promise.all([run.sleep("nap", { afterMs: SOON_MS }), run.waitFor("hello")]);
    await run.step("wake", () => calls.push("wake"));
  }, place).at("1");

  return {
    async write() {
      if (stage.node === "stopped") {
        // By this clock, neither is due on today's node.
        using _clock = setClock(TIMES.today);
        await bell.set();
        await nap.start();
        return await reach(nap, "waiting");
      }
      await nap.send("hello");
      await reach(nap, ({ steps }) => steps[0]!.dueAt! < TIMES.today);
    },

    read: () => Promise.resolve({}), // both go on at once

    async finish() {
      await until(() => calls.length === 2);
      await nap.result();
      assertCalls(stage, ["ring", "wake"]);
    },
  };
}
