/** A hold as a signal and a wait, for loops that take work. */

import type { HoldOptions } from "../../contracts/holds.ts";
import type { ServiceHost } from "../services/service_host.ts";
import { untilAborted } from "../services/waiting.ts";
import { NodeHolds } from "./node_holds.ts";

/** Is closed while some work is held on this system. */
export class HoldGate {
  #open = new AbortController();
  #reopened = Promise.withResolvers<void>();

  /** @param ended The gate stops following the holds when this aborts. */
  constructor(host: ServiceHost, work: HoldOptions, ended: AbortSignal) {
    const holds = host.service(NodeHolds);
    const follow = () => holds.holds(work) ? this.#open.abort() : this.#reopen();
    holds.onChange(follow, ended);
    follow();
  }

  /** Aborted while the work is held. It is a new signal after each hold. */
  get closed(): AbortSignal {
    return this.#open.signal;
  }

  /** Waits until the work is not held, or the signal aborts. */
  async opened(signal: AbortSignal): Promise<void> {
    while (this.closed.aborted && !signal.aborted) {
      await untilAborted(this.#reopened.promise, signal).catch(() => {}); // ends the loop
    }
  }

  #reopen(): void {
    if (!this.closed.aborted) return;
    this.#open = new AbortController();
    this.#reopened.resolve();
    this.#reopened = Promise.withResolvers();
  }
}
