/**
 * Helpers with which a chat's routes and runs call its entities and its workflow. They repeat
 * interrupted calls, poll, and cope with older hosts during an upgrade.
 *
 * @module
 */

import { type RunSource, SEARCHED_STEPS } from "../../client/chat/run_events.ts";
import { hostsBefore } from "../../services/entity/entity.ts";
import type { EntityAtOptions } from "../../services/entity/entity_types.ts";
import { WORKFLOW_PREFIX } from "../../services/entity/key.ts";
import { isPulsingError } from "../../base/errors.ts";
import { isWorthRepeating } from "../../base/failed_calls.ts";
import type { ActorSystem } from "../../actors/system/actor_system.ts";
import type { ServiceHost } from "../../actors/system/services/service_host.ts";
import { asOneWait } from "../../actors/system/services/waiting.ts";
import { followRun } from "../../services/workflow/run_handle.ts";
import { Backoff, backoffMs } from "../../base/platform/backoff.ts";
import { sleep } from "../../base/platform/clock.ts";
import type { NodeId } from "../../base/address.ts";
import type { AnswerRun } from "./answer_run.ts";

/**
 * How often a call without a signal is repeated. The pauses add up to 5 s, well within the 10 s
 * after which Bun closes a silent connection.
 */
const REPEATS = 7;
const FIRST_PAUSE_MS = 40;
const LONGEST_PAUSE_MS = 2_560;
const POLL_MS = { first: 10, longest: 250 };

/** Returns the options of `at` that make a handle send its calls from this node. */
export function systemOf({ system }: ServiceHost): EntityAtOptions {
  return { system: system as ActorSystem }; // a node's system is always an `ActorSystem`
}

/**
 * Repeats a call that a crash, a move, an outage, a delete or another replica has interrupted.
 *
 * @param signal Without a signal, the repeats end after 5 s. With one, they go on until the signal
 * aborts or the node shuts down.
 */
export function retryInterrupted<T>(
  services: ServiceHost,
  call: () => Promise<T>,
  signal?: AbortSignal,
): Promise<T> {
  return asChatCall(services, async () => {
    for (let count = 0;; count++) {
      try {
        return await call();
      } catch (error) {
        const isOver = signal === undefined ? count === REPEATS : services.draining.aborted;
        if (!isWorthRepeating(error, "chat.route") || isOver) throw error;
      }
      await sleep(services.clock, backoffMs(FIRST_PAUSE_MS, LONGEST_PAUSE_MS, count), signal);
    }
  });
}

/** Calls `isPending` after growing pauses, until it returns `false`. */
export function pollWhile(
  services: ServiceHost,
  isPending: () => Promise<boolean>,
  signal?: AbortSignal,
): Promise<void> {
  return asChatCall(services, async () => {
    const backoff = new Backoff(POLL_MS.first, POLL_MS.longest);
    while (await isPending()) await sleep(services.clock, backoff.next(), signal);
  });
}

/** Returns the calls with which `runEvents` reads a run from this node. */
export function runSource(
  services: ServiceHost,
  run: AnswerRun,
  { signal, mayWait }: Pick<RunSource, "signal" | "mayWait">,
): RunSource {
  const own = run.$with({ signal });
  return {
    clock: services.clock,
    signal,
    mayWait,
    follow: (from) => followRun(own, from),
    output: (from) => own.output({ from }),
    status: () => retryInterrupted(services, () => own.status({ lastSteps: SEARCHED_STEPS })),
  };
}

/** Returns the ids of the nodes that host the chat of this name, and run a release before 0.5.0. */
export function olderChatHosts(services: ServiceHost, name: string): Promise<NodeId[]> {
  return hostsBefore(services, `chat-${name}`, "0.5.0");
}

/** Whether a host of the chat's workflow would replay only one call of `summarize`. */
export async function hasHostWithoutPortions(
  services: ServiceHost,
  name: string,
): Promise<boolean> {
  return (await hostsBefore(services, WORKFLOW_PREFIX + name, "0.6.0")).length > 0;
}

/** Rethrows an error, unless it says that a host of version 0.4.0 lacks the called method. */
export function ignoreMissingMethod(error: unknown): undefined {
  if (!isPulsingError(error, "method-not-found")) throw error;
}

/** Lets the simulator move its clock while a test awaits work that has pauses. */
export function asChatCall<T>({ clock }: ServiceHost, work: () => Promise<T>): Promise<T> {
  return asOneWait(clock, () => "a call of a chat", work);
}
