/**
 * Keeps a replay of a workflow run from counting as a crash if it was only interrupted.
 *
 * A replay that kills its process cannot record that. So each replay is counted as a crash in the
 * run's stored lease before it begins, and a later write clears the count. That write can fail,
 * most often because a replica has written the run first. If the lease then ran out, its next
 * holder would count a crash that never happened, and enough of those fail the run. So the
 * surviving node clears the count with a separate call, `clearReplays`.
 *
 * That call neither replays the run nor renews the lease, for two reasons. A replica whose events
 * interrupt every replay must be able to get the lease. And a run whose writes keep failing must
 * not be replayed in a loop.
 *
 * @module
 */

import { outsideCalls } from "../../../actors/actor/current_call.ts";
import { sleep } from "../../../base/platform/clock.ts";
import { callRun } from "../messages/run_calls.ts";
import type { RunEnvironment } from "../run_environment.ts";

/** The time before each try. */
const PAUSE_MS = 250;

/**
 * Tells a run whose instance has ended during a replay that this node has survived it.
 *
 * @param until The wall time at which the lease ends. The tries stop then.
 */
export function reportSurvival(env: RunEnvironment, until: number): void {
  const { services, workflow, entity } = env;
  if (entity.isDeleted) return;
  const to = { workflow, id: entity.key };
  const call = { to, method: "clearReplays", argument: services.nodeId };
  const report = async () => {
    do {
      await sleep(services.clock, PAUSE_MS, services.draining);
      if (await callRun(services, call).then(() => true, () => false)) return;
    } while (services.clock.wallTime() < until);
  };
  outsideCalls(report).catch(() => {}); // the node is shutting down
}
