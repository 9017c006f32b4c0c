/**
 * Starts a run of the workflow that `onEnd` names, the _hook_, exactly once for each end of a run.
 *
 * The write that ends a run also stores a notice. The run's outbox repeats the notice until the
 * hook's run is stored, under an id that only this end has. A repeat finds that run and does
 * nothing, so the run must not be gone while a repeat can still start it. Two rules see to that.
 * The hook's run starts only while the notice is stored, and it does not expire before the notice
 * is gone.
 *
 * @module
 */

import type { EntityKey } from "../../../actors/actor/entity_context.ts";
import { isKeyText } from "../../entity/key.ts";
import { childKey } from "../children/child_commands.ts";
import type { Outbox } from "../messages/outbox.ts";
import { callRun } from "../messages/run_calls.ts";
import type { OwningRun } from "../owning_run.ts";
import type { RunEnvironment } from "../run_environment.ts";
import type { RunAddress, RunEnd } from "../workflow_types.ts";
import { failureOf, type RunSummary } from "./run_fields.ts";

/** The topic in the outbox. All notices share it, since they are delivered one after the other. */
const TOPIC = "onEnd";
/** No last part of a hook's id is longer. */
const LONGEST_PART = `end#${"0".repeat(32)}.${Number.MAX_SAFE_INTEGER}`;
/** How long the hook's run waits for the answer of the run that has ended. */
const ANSWER_MS = 5_000;

/** An end whose hook may not have started. It is stored, so its fields are fixed. */
export interface EndNotice extends Omit<RunEnd, keyof RunAddress> {
  /** The name of the hook's workflow. */
  readonly hook: string;
  /** The last part of the id of the hook's run. */
  readonly part: string;
}

/** The message that starts the hook's run. */
export interface HookStart {
  readonly end: RunEnd;
  readonly priority: number;
  readonly user: string | undefined;
  readonly traceparent: string | undefined;
}

/** Delivers the notices of one loaded run, in the order of its ends. */
export class EndNotices {
  readonly #run: OwningRun;
  readonly #outbox: Outbox;
  #notices: readonly EndNotice[];
  /** The notice that has been put into the outbox. */
  #sent: EndNotice | undefined = undefined;

  constructor(run: OwningRun, outbox: Outbox, stored: readonly EndNotice[] = []) {
    this.#run = run;
    this.#outbox = outbox;
    this.#notices = stored.map((notice) => ({ ...notice }));
  }

  /** Adds the notice of the end that the current write stores. */
  add(hook: string, { deletion }: RunSummary): void {
    const { env: { entity }, journal: { history: { start, end, length } } } = this.#run;
    if (end === undefined) return;
    // Only a hook, or a run from before the option was set, can have such an id.
    if (!hasRoomForHook(entity.key)) return entity.warn('a run\'s id is too long for its "onEnd"');
    const state = end.state === "cancelled" && deletion?.cause === "delete" ? "deleted" : end.state;
    const notice = { hook, part: `end#${start?.uid}.${length}`, endedAt: end.at };
    this.#notices = [...this.#notices, { ...notice, state, ...failureOf(end) }];
  }

  /** Stores the undelivered notices in the summary, and puts the oldest into the outbox. */
  store(state: RunSummary): void {
    const [oldest] = this.#notices;
    if (oldest !== undefined) state.unsentEnds = this.#notices.map((notice) => ({ ...notice }));
    else if (state.unsentEnds !== undefined) state.unsentEnds = undefined;
    if (oldest === undefined || oldest === this.#sent) return;
    this.#sent = oldest;
    this.#outbox.put(TOPIC, async () => {
      const answer = await this.#send(oldest);
      if (answer === "delivered") this.#notices = this.#notices.slice(1);
      return answer;
    });
  }

  #send({ hook, part, ...how }: EndNotice): Promise<"delivered" | "later"> {
    const { env: { services, workflow, entity: { key: id } }, journal, priority } = this.#run;
    const { user, traceparent } = journal.history.start ?? {};
    const argument: HookStart = { end: { workflow, id, ...how }, priority, user, traceparent };
    const to = { workflow: hook, id: childKey(id, part) };
    return callRun(services, { to, method: "startHook", argument });
  }
}

/**
 * Refuses a new run whose id is too long for its `onEnd`. A hook is exempt: nobody could choose
 * another id for it, and the run that has ended would wait for it for ever.
 */
export function checkRoomForHook({ definition, entity, label }: RunEnvironment): void {
  if (definition.onEnd === undefined || hasRoomForHook(entity.key)) return;
  throw new RangeError(`Cannot start ${label}: its id is too long, since "onEnd" adds 56 bytes`);
}

/** Whether an id leaves room for the part that the id of its hook has more. */
function hasRoomForHook(id: EntityKey): boolean {
  return isKeyText(JSON.stringify(childKey(id, LONGEST_PART)));
}

/** In the hook's run: asks the run that has ended whether it still stores the notice. */
export function isNoticeStored(env: RunEnvironment, ended: RunAddress): Promise<boolean> {
  const call = { to: ended, method: "hasUnsentEnd", argument: env.entity.key.at(-1) };
  return callRun(env.services, call, { timeoutMs: ANSWER_MS });
}
