/** A check ends with a verdict, whatever its stages do. */

import assert from "node:assert/strict";
import { ManualClock } from "../../../lib/testing/time/manual_clock.ts";
import { test } from "../../harness.ts";
import { runStages, STAGE_TIMEOUT_MS } from "./stages.ts";

test("a check ends with a verdict when one of its stages hangs or fails", async () => {
  const runs = {
    "no end after": () => new Promise(() => {}),
    "broken": () => Promise.reject(new Error("broken")),
  };
  for (const [words, run] of Object.entries(runs)) {
    const clock = new ManualClock();
    const begun: string[] = [];
    const stages = [{ name: "first", run }, { name: "second", run }];
    const verdict = runStages(clock, stages, (name) => begun.push(name));
    await clock.advance(STAGE_TIMEOUT_MS);
    assert.match((await verdict)!.what, new RegExp(`^first: .*${words}`));
    assert.deepEqual(begun, ["first"]);
  }
});
