/**
 * Helpers for the calls that a chat's server code makes within the cluster. A request can arrive at
 * any node, while the chat's entities and the workflow runs of its answers may be on others. So the
 * HTTP routes, the handles and the runs all have to cope with two things:
 *
 * - A call can be interrupted, for example because the node that hosts the chat has crashed.
 *   {@link retryInterrupted} repeats it, so that the user sees a delay and not an error.
 * - During a rolling upgrade, the called node may run an older release that lacks a method or a
 *   feature. {@link olderChatHosts} and {@link hasHostWithoutPortions} check for such nodes before
 *   a call, and {@link ignoreMissingMethod} handles their error after one.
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
 * Makes a call, and repeats it with backoff after a temporary failure: its entity has crashed,
 * moved or was deleted, there is an outage, or a replica (a process outside of this cluster that
 * uses the same storage) has written the entity first. The call must be safe to repeat, since a
 * failed attempt may have taken effect.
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

/**
 * Adapts the handle of an answer's run for `runEvents`, which reads a run's output and progress
 * both here and in browsers.
 */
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

/**
 * Whether a node before 0.6.0 hosts the chat's workflow. Such a node replays only one call of
 * `summarize`, so the messages that are cut from the history must not be summarized in several
 * portions.
 */
export async function hasHostWithoutPortions(
  services: ServiceHost,
  name: string,
): Promise<boolean> {
  return (await hostsBefore(services, WORKFLOW_PREFIX + name, "0.6.0")).length > 0;
}

/**
 * A `catch` handler for the call of a method that version 0.4.0 lacks. It returns `undefined` if
 * the called node does not have the method, and rethrows any other error.
 */
export function ignoreMissingMethod(error: unknown): undefined {
  if (!isPulsingError(error, "method-not-found")) throw error;
}

/**
 * Runs work that may sleep between its calls. In a simulated cluster, this lets the virtual clock
 * advance through those pauses while a test awaits the work. Elsewhere it only calls `work`.
 */
export function asChatCall<T>({ clock }: ServiceHost, work: () => Promise<T>): Promise<T> {
  return asOneWait(clock, () => "a call of a chat", work);
}
