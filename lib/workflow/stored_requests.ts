/**
 * Carries out the starts and events that other programs have left in the storage of a workflow.
 *
 * @module
 */

import { isPulsingError } from "../errors.ts";
import type { ActorSystem } from "../system/actor_system.ts";
import type { RunDelivery } from "../system/services/lazy_services.ts";
import { workflow } from "./workflow.ts";
import type { RunState } from "./workflow_types.ts";

/** How long one try may take. */
const TIMEOUT_MS = 10_000;
/** The states in which a run takes no more events. */
const ENDED: readonly RunState[] = ["done", "failed", "cancelled"];

/** A repeated start finds its run, and a repeated event has the id of its request. */
export const deliverToRun: RunDelivery = async (host, name, { id, kind, target, event, value }) => {
  const system = host.system as ActorSystem; // that of a node always is one
  const run = workflow(name).at(target, { system }).$with({ timeoutMs: TIMEOUT_MS });
  try {
    if (kind === "start") await run.start(...value as unknown[]); // the storage has checked it
    else await run.send(event, value, { id });
    return undefined;
  } catch (error) {
    if (!isPulsingError(error) || error.retryable) throw error;
    if (["limit-exceeded", "not-encodable", "actor-error"].includes(error.kind)) return error;
    if (error.kind !== "wrong-state") throw error;
    if (!ENDED.includes((await run.status({ lastSteps: 0 })).state)) throw error;
    // The run may have started, and taken the event from another node, after the first try.
    return await run.send(event, value, { id }).then(() => undefined, (again) => {
      if (isPulsingError(again, "wrong-state")) return again;
      throw again;
    });
  }
};
