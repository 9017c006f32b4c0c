/**
 * Keeps an interrupted replay from counting as a crash.
 *
 * The lease counts a replay as a crash until a write clears it. That write can fail, most often
 * because a replica has written the run first. If the lease then ran out, its next holder would
 * count a crash that never happened. A node does not count its own lease, so it wakes the run itself.
 *
 * @module
 */

import { outsideCalls } from "../../../actors/actor/current_call.ts";
import { sleep } from "../../../base/platform/clock.ts";
import { callRun } from "../messages/run_calls.ts";
import type { RunEnvironment } from "../run_environment.ts";
import { TIMER } from "./run_fields.ts";

/** Limits the replays of a run whose writes keep failing. It is well below the length of a lease. */
const PAUSE_MS = 250;

/** Wakes a run whose instance has ended during a replay, unless the run is leaving this node. */
export function wakeAfterInterruptedReplay({ services, workflow, entity }: RunEnvironment): void {
  if (entity.hasMoved || entity.isHostLeaving || entity.isDeleted) return;
  const call = { to: { workflow, id: entity.key }, method: TIMER, argument: undefined };
  const wake = async () => {
    await sleep(services.clock, PAUSE_MS, services.draining);
    await callRun(services, call);
  };
  outsideCalls(wake).catch(() => {}); // the stored timer wakes the run when the lease ends
}
