/**
 * Warns that entities or jobs are kept only in memory because nobody has chosen a storage for them.
 *
 * An entity's host and a queue's handle call it. Entities are actors with stored state, and jobs
 * are the work items of queues.
 *
 * @module
 */

import type { ServiceHost } from "../../actors/system/services/service_host.ts";
import { systemClock } from "../../base/platform/clock.ts";

/** Warns once for entities and once for jobs. Get it with `host.service(MemoryWarning)`. */
export class MemoryWarning {
  readonly #host: ServiceHost;
  readonly #warned = new Set<string>();

  constructor(host: ServiceHost) {
    this.#host = host;
  }

  /**
   * Warns about an entity class or a queue. `room` is the part of the runtime under which the
   * warning is logged. Simulated nodes, as in a `TestCluster`, stay silent: nothing of them
   * outlives the test.
   */
  warn(room: "entity" | "queue", name: string): void {
    if (this.#warned.has(room) || this.#host.clock !== systemClock) return;
    this.#warned.add(room);
    this.#host.inRoom(room).logger.warn(
      `${room === "entity" ? "entities" : "jobs"} are only in memory and are lost at exit: ` +
        'set "storage" to "sqlite:./data", or to "memory" if that is intended',
      { [room]: name },
    );
  }
}
