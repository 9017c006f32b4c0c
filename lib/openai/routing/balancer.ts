/** Chooses the instance that gets a request. */

/** An instance counts as slower from this ratio on. Smaller differences are often noise. */
const SLOWER_RATIO = 1.5;

/** The same as a difference, in milliseconds for each token. */
const SLOWER_MS = 2;

/** What the choice knows about an instance. */
export interface Candidate {
  readonly hasRoom: boolean;
  /** The share of its server's slots that are in use. */
  readonly fill: number;
  /** Whether its server keeps failing, or its node is suspect. */
  readonly isLastResort: boolean;
  /** Whether it has the last turn of the request's conversation in its cache. */
  readonly hasCache: boolean;
  /** `undefined` if it has not been measured lately. It then counts as fast. */
  readonly msPerToken: number | undefined;
  /** Higher for a server that got a request more recently. */
  readonly lastTurn: number;
}

/** What the choice knows about the request. */
export interface Preferences {
  /** Whether it can wait in a queue. It then waits for a healthy server, if there is one. */
  readonly canWait: boolean;
  /** How much fuller than the emptiest one the instance with its cache may be, from 0 to 1. */
  readonly maxLead: number;
}

/**
 * Prefers the instance with the cache, then the least filled server, then the faster one. Equal
 * servers take turns.
 *
 * @returns `undefined` if the request has to wait, or be refused.
 */
export function choose<C extends Candidate>(
  candidates: readonly C[],
  { canWait, maxLead }: Preferences,
): C | undefined {
  const healthy = candidates.filter(({ isLastResort }) => !isLastResort);
  const staysWithHealthy = healthy.some(({ hasRoom }) => hasRoom || canWait);
  const free = (staysWithHealthy ? healthy : candidates).filter(({ hasRoom }) => hasRoom);
  const leastFill = Math.min(...free.map(({ fill }) => fill));
  const cached = free.find(({ hasCache, fill }) => hasCache && fill - leastFill <= maxLead);
  if (cached !== undefined) return cached;
  const emptiest = free.filter(({ fill }) => fill === leastFill);
  const bestMs = Math.min(...emptiest.map(({ msPerToken }) => msPerToken ?? Infinity));
  const fast = emptiest.filter(({ msPerToken = 0 }) =>
    msPerToken <= SLOWER_RATIO * bestMs + SLOWER_MS
  );
  return fast.sort((one, other) => one.lastTurn - other.lastTurn)[0];
}
