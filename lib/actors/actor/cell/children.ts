/** The actors that an actor has started. They stop when their parent stops or restarts. */

import type { ActorId } from "../../../base/address.ts";
import type { Envelope } from "../calls/envelope.ts";
import type { TerminationReason } from "../termination_notice.ts";
import type { ActorCell } from "./actor_cell.ts";

/** The children of one actor that have not ended. */
export class Children {
  /** In the order in which they were started. */
  readonly #cells = new Map<ActorId, ActorCell>();

  get size(): number {
    return this.#cells.size;
  }

  add(child: ActorCell): void {
    this.#cells.set(child.actorId, child);
  }

  delete(actorId: ActorId): void {
    this.#cells.delete(actorId);
  }

  /**
   * Stops the children one after the other, the last started one first. Each handles its waiting
   * messages first, unless the node shuts down, which has given them their time already.
   *
   * @param waiter The message whose handler waits for the stop.
   */
  async stop(reason: TerminationReason, waiter?: Envelope): Promise<void> {
    while (this.#cells.size > 0) { // a child may be added while others stop
      for (const child of this.#lastFirst()) {
        const stopped = reason === "shutdown" ? child.stop(reason, waiter) : child.finish(waiter);
        if (child.state !== "stopped") await stopped;
        this.#cells.delete(child.actorId);
      }
    }
  }

  /** Ends the children at once; no hook runs. */
  kill(): void {
    for (const child of this.#lastFirst()) child.kill();
  }

  #lastFirst(): readonly ActorCell[] {
    return [...this.#cells.values()].reverse();
  }
}
