/** A workflow that syncs one customer, and stops on its way for all the reasons that a run has. */

import * as pul from "../../../../mod.ts";
import { sleep } from "../../../../lib/base/platform/clock.ts";
import type { Referee } from "./referee.ts";

export const WORKFLOW = "sync";

/** The key of all children. Its own runs start none, so that nobody waits in a circle. */
const CHILD_KEY = "k0";

/** What a run does between its two steps. `"none"` ends it after the first. */
export const DETOURS = [
  "none",
  "none",
  "none",
  "sleep",
  "wait",
  "timeout",
  "backoff",
  "pause",
  "failure",
  "round",
  "child",
] as const;

/** `"stuck"` waits for ever, so it is only for `"replace"`, where the next run cancels it. */
export type Detour = typeof DETOURS[number] | "stuck";
export type SyncArgs = [key: string, detour: Detour];

export const Syncs: pul.Workflows<SyncArgs, void> = pul.workflow<typeof Syncs>(WORKFLOW);

/** Makes the workflow's function for one node. */
export function sync(referee: Referee, clock: pul.Clock) {
  return async (run: pul.WorkflowContext, key: string, detour: Detour): Promise<void> => {
    const watched = referee.run(run.id);
    const work = (name: string, fails: (step: pul.StepContext) => unknown = () => {}) =>
      run.step(name, async (step) => {
        referee.onStep(watched);
        await sleep(clock, 100, step.signal);
        fails(step);
      }, { attempts: 100, maxBackoffMs: 2_000 });
    referee.onReplay(watched);
    try {
      // A deploy that renames the step pauses the run, and is then rolled back.
      await work(detour === "pause" && watched.hasSlept && !watched.hasPaused ? "get" : "read");
      if (detour === "none") return;
      if (detour === "round") return run.continueWith(key, "sleep");
      if (detour === "sleep" || detour === "pause") await run.sleep("nap", { afterMs: 1_500 });
      if (detour === "wait") await run.waitFor("go", { timeoutMs: 6_000 }).catch(ignoreTimeout);
      watched.isStuck = detour === "stuck";
      if (detour === "stuck") await run.waitFor("never");
      if (detour === "timeout") await run.waitFor("go", { timeoutMs: 1_000 });
      if (detour === "child" && key !== CHILD_KEY) {
        referee.onChild(watched, "part#1", CHILD_KEY);
        await run.child("part", Syncs, { args: [CHILD_KEY, "failure"] });
      }
      await work("write", ({ attempt }) => {
        if (detour === "backoff" && attempt < 3) throw new Error("as planned");
        if (detour === "failure" && !watched.isRetried) throw new pul.PulsingBusinessError(1, "no");
      });
    } finally {
      if (run.signal.aborted) await work("tidy");
    }
  };
}

function ignoreTimeout(error: unknown): void {
  if (!(error instanceof pul.PulsingTimeoutError)) throw error;
}
