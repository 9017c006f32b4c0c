/** How the routes of a chat call its entities from their node. */

import { isLostCall, repeated } from "../../client/chat/answer_stream.ts";
import type { EntityAtOptions } from "../../entity/entity_types.ts";
import { effectOfFailedCall } from "../../failed_calls.ts";
import type { ActorSystem } from "../../system/actor_system.ts";
import type { ServiceHost } from "../../system/services/service_host.ts";
import { machineOf } from "../../world/clock.ts";

/** The options of `at` with which this node sends the calls. */
export function systemOf({ system }: ServiceHost): EntityAtOptions {
  return { system: system as ActorSystem }; // the system of a node is always one
}

/** Repeats a call that a crash, a move, a delete or another replica has interrupted. */
export function persistently<T>(services: ServiceHost, call: () => Promise<T>): Promise<T> {
  const isLost = (error: unknown) => isLostCall(error) || effectOfFailedCall(error) !== undefined;
  return asOneWait(services, () => repeated(services.clock, call, isLost));
}

/** Lets the simulator move its clock while a test awaits work that has pauses. */
export function asOneWait<T>({ clock }: ServiceHost, work: () => Promise<T>): Promise<T> {
  return machineOf(clock)?.perform(() => "a call of a chat", work) ?? work();
}
