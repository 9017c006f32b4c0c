/**
 * Bounds how many queues a system opens at once.
 *
 * Opening a bucket (partition) takes its storage milliseconds, and its owner may be another node.
 * Without a bound, the calls of thousands of queues that are opened together time out behind each
 * other, and a database server seems to be down.
 *
 * @module
 */

import type { ServiceHost } from "../../../actors/system/services/service_host.ts";
import { type Clock, endsWithin } from "../../../base/platform/clock.ts";
import { Mutex } from "../../../base/platform/mutex.ts";
import { untilAborted } from "../../../base/platform/when_aborted.ts";

const MAX_AT_ONCE = 32;

/**
 * If none of the running openings ends within this time, they no longer count. They may be waiting
 * for a lock or a dead node, which need not concern the next queues.
 */
const STALL_MS = 5_000;

/** The queues that the writers, readers and workers of one system are opening. */
export class QueueOpenings {
  readonly #clock: Clock;
  readonly #admissions = new Mutex();
  readonly #running = new Set<Promise<unknown>>();

  constructor({ clock }: ServiceHost) {
    this.#clock = clock;
  }

  /** Calls `open` in its turn. The signal ends the wait for that turn. */
  async run(open: () => Promise<void>, signal: AbortSignal): Promise<void> {
    const ended = Promise.withResolvers<void>();
    const admitted = this.#admissions.run(async () => {
      const hasRoom = this.#running.size < MAX_AT_ONCE ||
        await endsWithin(this.#clock, Promise.race(this.#running), STALL_MS);
      if (!hasRoom) this.#running.clear();
      const opening: Promise<unknown> = ended.promise.then(() => this.#running.delete(opening));
      this.#running.add(opening);
    });
    await untilAborted(Promise.resolve(admitted), signal).then(open).finally(ended.resolve);
  }
}
