/** How often the PostgreSQL transport polls for packets while it gets no notifications. */

const SHORTEST_MS = 1;
const LONGEST_MS = 100;
/** The weight of the newest pause in the mean. */
const WEIGHT = 0.25;

/**
 * Polls twice within the usual time between two packets, but pauses at least 1 ms and at most 100
 * ms. For example, packets every 20 ms lead to a poll every 10 ms. The few packets of an idle
 * cluster cause no faster polls.
 */
export class PollPace {
  #trafficAt = -Infinity;
  /** The mean time between two exchanges that had traffic. */
  #meanMs = 2 * LONGEST_MS;

  /**
   * Called by `exchanges.ts` for each exchange (one request to the database) that has sent or taken
   * data or the opening of a connection.
   */
  noteTraffic(now: number): void {
    const pauseMs = Math.min(now - this.#trafficAt, 4 * LONGEST_MS);
    this.#meanMs += WEIGHT * (pauseMs - this.#meanMs);
    this.#trafficAt = now;
  }

  pauseMs(now: number): number {
    const expectedMs = Math.max(this.#meanMs, now - this.#trafficAt);
    return Math.min(Math.max(expectedMs / 2, SHORTEST_MS), LONGEST_MS);
  }
}
