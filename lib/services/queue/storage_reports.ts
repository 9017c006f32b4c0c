/** Tells a node whether the storages of its queues work. */

import type { ServiceHost } from "../../actors/system/services/service_host.ts";
import { StorageWatch } from "../../actors/system/services/storage_watch.ts";
import { RateLimitedWarnings } from "../../base/platform/rate_limited_warnings.ts";

/** Gets the outcomes of the calls to the storage of one queue. */
export interface StorageReport {
  /** Takes any error, and ignores those that are no fault of the storage. */
  failed(error: unknown): void;
  written(): void;
}

/** Warns once for each outage, since a full disk or a lost server fails all queues. */
export class StorageReports {
  readonly #failures: StorageWatch;
  /** A disk that is nearly full takes some writes, and each of them ends an outage. */
  readonly #warnings: RateLimitedWarnings;

  constructor(host: ServiceHost) {
    this.#failures = host.service(StorageWatch);
    this.#warnings = new RateLimitedWarnings(host.clock, host.inRoom("queue").logger);
  }

  of(queue: string): StorageReport {
    const subject = `queue ${queue}`;
    return {
      failed: (error) => {
        const isKnown = this.#failures.troubles.length > 0;
        if (!this.#failures.addError(subject, error) || isKnown) return;
        this.#warnings.warn("failed", "the storage of a queue fails", { queue, error });
      },
      written: () => this.#failures.end(subject),
    };
  }
}
