/** Rate-limited warnings, for problems that other machines can trigger as often as they like. */

import type { Clock } from "./clock.ts";
import type { LogFields, Logger } from "./logger.ts";

/** The shortest time between two warnings of one kind. Peers retry several times within it. */
const WARN_EVERY_MS = 60_000;

interface LastWarning {
  readonly quietUntil: number;
  /** How many warnings of the kind were suppressed since the last logged one. */
  suppressed: number;
}

/** Logs one warning a minute of each kind. Others are counted, and logged at a lower level. */
export class RateLimitedWarnings {
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #lowerLevel: "debug" | "info";
  readonly #last = new Map<string, LastWarning>();

  constructor(clock: Clock, logger: Logger, lowerLevel: "debug" | "info" = "debug") {
    this.#clock = clock;
    this.#logger = logger;
    this.#lowerLevel = lowerLevel;
  }

  /**
   * Logs a warning, unless there was one of this kind within a minute.
   *
   * @param kind A constant of the calling code. It stays in memory, so it must not come from a
   * peer.
   */
  warn(kind: string, message: string, fields: LogFields): void {
    const now = this.#clock.now();
    const last = this.#last.get(kind);
    if (last !== undefined && now < last.quietUntil) {
      last.suppressed++;
      return this.#logger[this.#lowerLevel](message, fields);
    }
    this.#last.set(kind, { quietUntil: now + WARN_EVERY_MS, suppressed: 0 });
    const unsaid = last?.suppressed ?? 0;
    this.#logger.warn(message, unsaid === 0 ? fields : { ...fields, unsaid });
  }
}
