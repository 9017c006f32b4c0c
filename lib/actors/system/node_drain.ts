/**
 * The first part of a node's shutdown, across its main thread and its workers: lets running calls
 * finish, stops the user's actors, hands data in memory to other nodes, and stops the runtime's own
 * actors. `node_lifecycle.ts` calls these steps.
 *
 * `ThreadShutdown` does each step for the main thread. This file adds the waits for the workers,
 * and the hand-over. The runtime's actors, such as those of queues, stop last because the user's
 * actors may still call them.
 *
 * @module
 */

import type { Timer } from "../../base/platform/clock.ts";
import type { ShutdownDeadline } from "./node/shutdown_deadline.ts";
import type { NodeParts } from "./node_parts.ts";
import { ThreadShutdown } from "./thread_shutdown.ts";
import type { OtherThreads } from "./workers/other_threads.ts";

/**
 * The time reserved for handing data over to other nodes: a share of the timeout, and a maximum.
 *
 * The hand-over starts then even if calls are still running, or records in memory would be lost.
 */
const HAND_OVER = { share: 0.5, mostMs: 5_000 };

/** Ends the work of a node, then its actors. */
export class NodeDrain {
  /** The deadline that all steps share. */
  readonly deadline: ShutdownDeadline;
  readonly #parts: NodeParts;
  readonly #threads: OtherThreads;
  readonly #own: ThreadShutdown;
  readonly #handOverTimer: Timer;
  #handingOver: Promise<unknown> | undefined = undefined;

  /** Begins the shutdown: from here on the node takes no new work. */
  constructor(parts: NodeParts, threads: OtherThreads) {
    const { node, links, services } = parts;
    this.#parts = parts;
    this.#threads = threads;
    const { shutdownTimeoutMs } = node.limits;
    const allLinks = [...links.all, ...threads.links];
    this.#own = new ThreadShutdown(services, allLinks, shutdownTimeoutMs);
    this.deadline = this.#own.deadline;
    const keptMs = Math.min(HAND_OVER.share * shutdownTimeoutMs, HAND_OVER.mostMs);
    const handOver = () => {
      void this.#handOver();
    };
    this.#handOverTimer = node.clock.setTimer(handOver, shutdownTimeoutMs - keptMs);
  }

  /** Waits until running calls and streams have ended; `undefined` if there are none. */
  finishWork(): Promise<void> | undefined {
    const working = this.#own.finishWork();
    if (working === undefined && this.#threads.links.length === 0) return undefined;
    return this.#finishAll(working);
  }

  /** Stops the actors of users in all threads; `undefined` if they have all ended at once. */
  stopActors(): Promise<unknown> | undefined {
    const stopped = this.#own.stopActors();
    this.#threads.beginShutdown(this.deadline);
    if (stopped === undefined) return this.#threads.close();
    return stopped.then(() => this.#threads.close());
  }

  /** Gives other nodes what would be lost with this one, and stops the actors of the runtime. */
  async end(): Promise<void> {
    this.#own.endWaits();
    const handedOver = this.#handOver();
    if (handedOver !== undefined) await handedOver;
    await this.#own.end();
  }

  async #finishAll(working: Promise<unknown> | undefined): Promise<void> {
    // Tells the other nodes that this one shuts down, and withdraws its names from them.
    this.#parts.cluster.drain();
    const { deadline } = this;
    let own = working;
    do {
      await own;
      await this.#threads.finishWork(deadline.callsMs);
      own = this.#own.finishWork(); // the other threads may have called this one
    } while (own !== undefined && deadline.callsMs > 0);
  }

  #handOver(): Promise<unknown> | undefined {
    this.#handOverTimer.cancel();
    this.#handingOver ??= this.#parts.services.runPhase("hand-over", this.deadline.hookMs);
    return this.#handingOver;
  }
}
