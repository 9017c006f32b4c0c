/**
 * The part of a shutdown that is the same in every thread of a node.
 *
 * ```text
 * begin        readers of queues and topics get nothing new; streams outside of calls end
 * finishWork   running calls and streams end by themselves; queues, topics and other nodes work
 * stopActors   the actors of users stop, and their hooks can still use all of that
 * end          waits for queues and topics fail, and the actors of the runtime stop
 * ```
 *
 * A stream that is read outside of any call ends at once, since no running call waits for it.
 *
 * The caller runs the steps in this order, and may repeat `finishWork`. All share one deadline.
 * The tasks that `runPhase` runs must not reject, since `endsWithin` does not handle that.
 */

import type { ActorCell } from "../actor/cell/actor_cell.ts";
import type { Link } from "../link/link.ts";
import { endsWithin } from "../../base/platform/clock.ts";
import type { LocalNode } from "../node/local_node.ts";
import { ShutdownDeadline } from "../node/shutdown_deadline.ts";
import { isRuntimeActor, isRuntimeClass } from "../node/services/runtime_actor_marks.ts";
import type { ServiceHost } from "../node/services/service_host.ts";

const CUTS_STREAMS = "the shutdown cuts streams that did not end in time, raise shutdownTimeoutMs";
const DISCARDS_MESSAGES = "the shutdown discards messages that were not handled in time, raise " +
  "shutdownTimeoutMs or lower mailboxCapacity";

/** Ends the work of one thread, then its actors. */
export class ThreadShutdown {
  /**
   * The deadline that all actors of the thread share. Its `callsMs` is the time that is left for
   * running calls, and `hookMs` that for all that follows. Each is computed when it is read.
   */
  readonly deadline: ShutdownDeadline;
  readonly #host: ServiceHost;
  readonly #node: LocalNode;
  /** Loops over queues and topics whose bodies are running; `undefined` when they have ended. */
  #loops: Promise<unknown> | undefined;
  /** Whether `finishWork` has given up on running work. Only then would more time help. */
  #isOutOfTime = false;

  /**
   * Begins the shutdown.
   *
   * @param links The links of the thread to other nodes and threads.
   * @param timeoutMs How long the shutdown may take.
   */
  constructor(host: ServiceHost, links: readonly Link[], timeoutMs: number) {
    const { node } = host;
    this.#host = host;
    this.#node = node;
    this.deadline = new ShutdownDeadline(node.clock, timeoutMs);
    node.drain(this.deadline);
    host.abort("draining");
    // Services, such as queues and topics, register tasks for the phases of a shutdown
    // (`ShutdownPhase`). In this one, they wait for the running bodies of their readers' loops.
    this.#loops = host.runPhase("finish", timeoutMs)?.finally(() => this.#loops = undefined);
    const { reason } = host.draining;
    for (const cell of node.cells()) {
      if (isBusyUserActor(cell)) cell.runner.failUnawaitedStreams(reason);
    }
    for (const link of links) link.failUnawaitedStreams(reason, isRuntimeClass);
  }

  /**
   * Waits until no call and no stream of users' actors is running.
   *
   * Calls that still arrive are served, and are waited for as well.
   *
   * @returns `undefined` if nothing is running now.
   */
  finishWork(): Promise<unknown> | undefined {
    const running = this.#running();
    if (running.length === 0) return undefined;
    let isOver = false;
    const finish = async () => {
      for (let left = running; left.length > 0 && !isOver; left = this.#running()) {
        await Promise.all(left);
      }
    };
    const { clock } = this.#node;
    const finished = endsWithin(clock, finish(), this.deadline.callsMs);
    void finished.then((isInTime) => this.#isOutOfTime ||= !isInTime);
    return finished.finally(() => isOver = true);
  }

  /** Waits for the tells whose links are still being opened; `undefined` if there are none. */
  sendTells(timeoutMs: number): Promise<unknown> | undefined {
    const { clock, dialsOfTells } = this.#node;
    if (dialsOfTells.size === 0) return undefined;
    let isOver = false;
    const send = async () => { // after a failed dial, a tell by name goes to another node
      while (dialsOfTells.size > 0 && !isOver) await Promise.allSettled(dialsOfTells);
    };
    return endsWithin(clock, send(), timeoutMs).finally(() => isOver = true);
  }

  /** Stops the actors of users; `undefined` if they have all ended at once. */
  stopActors(): Promise<unknown> | undefined {
    if (this.#isOutOfTime) this.#warnOfLeftWork();
    // This gives the hooks a short grace period if the calls have used up the time.
    this.deadline.beginStop();
    const stopped = this.#node.stopActors((cell) => !isRuntimeActor(cell));
    return stopped?.then(() => this.#deliver()) ?? this.#deliver();
  }

  /** Fails all waits for queues and topics: no call may go on after this. */
  endWaits(): void {
    this.#host.abort("ended");
  }

  /** Stops the actors of the runtime. */
  async end(): Promise<void> {
    this.endWaits();
    await this.#node.close();
  }

  /** Names the cause, which the errors of cut streams and of discarded messages do not. */
  #warnOfLeftWork(): void {
    let streams = 0;
    let messages = 0;
    for (const cell of this.#node.cells()) {
      if (!isBusyUserActor(cell)) continue;
      streams += cell.runner.openStreams;
      messages += cell.mailboxLength;
    }
    const { logger, limits: { shutdownTimeoutMs } } = this.#node;
    if (streams > 0) logger.warn(CUTS_STREAMS, { streams, shutdownTimeoutMs });
    if (messages > 0) logger.warn(DISCARDS_MESSAGES, { messages, shutdownTimeoutMs });
  }

  /**
   * Waits for the messages that `onStop` hooks have sent, since services may have to resend them.
   * It leaves time for the steps after it.
   */
  #deliver(): Promise<unknown> | undefined {
    const timeoutMs = this.deadline.hookMs / 2;
    const phases = ["deliver", "flush"] as const;
    const pending = phases.flatMap((phase) => this.#host.runPhase(phase, timeoutMs) ?? []);
    if (pending.length === 0) return undefined;
    return endsWithin(this.#node.clock, Promise.all(pending), timeoutMs);
  }

  /** What to wait for now. When it has resolved, more may be running, so the caller asks again. */
  #running(): readonly Promise<unknown>[] {
    const deliveries = this.#host.runPhase("deliver", this.deadline.callsMs);
    const running = [deliveries, this.#loops].filter((work) => work !== undefined);
    for (const cell of this.#node.cells()) {
      const idle = isBusyUserActor(cell) ? cell.whenIdle() : undefined;
      if (idle !== undefined) running.push(idle);
    }
    return running;
  }
}

/**
 * Whether a user's actor has work. The cheaper test comes first, since all actors are checked in
 * one turn of the event loop.
 */
function isBusyUserActor(cell: ActorCell): boolean {
  // `inFlight` counts waiting messages, running calls and open streams.
  return cell.inFlight > 0 && !isRuntimeActor(cell);
}
