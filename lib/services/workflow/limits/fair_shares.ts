/**
 * Shares the slots of a workflow's `concurrency` fairly. A slot lets one run work, and each run has
 * a concurrency key, such as its tenant. The next slot goes to the key that holds the fewest. Keys
 * that hold equally many are served round-robin.
 *
 * So a tenant that holds no slot gets the next one before a tenant that holds five, however many
 * runs the latter has queued. The concurrency limiter's `SlotTable` asks this class for the next
 * key, and then picks a run of that key.
 *
 * @module
 */

/** The counts of a key that has slots or queued runs. They are stored, so their names are fixed. */
export interface Share {
  readonly key: string;
  held: number;
  queued: number;
  /**
   * The key's position in the round-robin order. A lower number is served first, and a key that
   * goes to the end gets the highest number.
   */
  turn: number;
}

/**
 * Shares slots fairly among keys. It keeps only counts, so its size does not grow with the runs.
 */
export class FairShares {
  held = 0;
  queued = 0;
  readonly #limitOf: (key: string) => number;
  readonly #shares = new Map<string, Share>();
  /**
   * The keys that could use a slot, grouped by how many slots they hold. Each set is in round-robin
   * order, and none is empty.
   */
  readonly #lines = new Map<number, Set<Share>>();
  /** The keys that have queued runs, and are at their own limit. */
  readonly #full = new Set<Share>();
  readonly #changed = new Set<Share>();
  /** The highest `Share.turn` so far. */
  #lastTurn = 0;

  constructor(limitOf: (key: string) => number, stored: readonly Share[]) {
    this.#limitOf = limitOf;
    for (const share of stored.toSorted((one, other) => one.turn - other.turn)) {
      this.#shares.set(share.key, share);
      this.held += share.held;
      this.queued += share.queued;
      this.#lastTurn = share.turn;
      this.#enter(share);
    }
  }

  /** The keys that have slots or queued runs. */
  get keys(): string[] {
    return [...this.#shares.keys()];
  }

  /** How many runs of a key are queued. */
  queuedOf(key: string): number {
    return this.#shares.get(key)?.queued ?? 0;
  }

  /** Adds to the counts of a key. A key that only gets more queued runs keeps its place. */
  add(key: string, { held = 0, queued = 0 }: { held?: number; queued?: number }): void {
    const share = this.#shares.get(key) ?? { key, held: 0, queued: 0, turn: 0 };
    const keepsPlace = held === 0 && share.queued > 0 && share.queued + queued > 0;
    if (!keepsPlace) this.#leave(share);
    share.held += held;
    share.queued += queued;
    this.held += held;
    this.queued += queued;
    this.#changed.add(share);
    if (share.held + share.queued === 0) this.#shares.delete(key);
    else this.#shares.set(key, share);
    if (keepsPlace) return;
    this.#lastTurn++;
    share.turn = this.#lastTurn;
    this.#enter(share);
  }

  /** Gives a slot to the next key, and returns that key; `undefined` if none can use one. */
  grantNext(): string | undefined {
    const fewest = Math.min(...this.#lines.keys());
    const [share] = this.#lines.get(fewest) ?? [];
    if (share !== undefined) this.add(share.key, { held: 1, queued: -1 });
    return share?.key;
  }

  /** Reads the limits of the full keys again, since a `perKey` function may have raised them. */
  reconsider(): void {
    for (const share of [...this.#full]) {
      this.#full.delete(share);
      this.#enter(share);
    }
  }

  /** The shares that have changed since the last call, in that order. */
  takeChanged(): Share[] {
    const changed = [...this.#changed];
    this.#changed.clear();
    return changed;
  }

  /** Puts a key with queued runs at the end of its round-robin order, or among the full keys. */
  #enter(share: Share): void {
    const { key, held, queued } = share;
    if (queued === 0) return;
    if (held >= this.#limitOf(key)) this.#full.add(share);
    else this.#lines.set(held, (this.#lines.get(held) ?? new Set()).add(share));
  }

  #leave(share: Share): void {
    const line = this.#lines.get(share.held);
    this.#full.delete(share);
    if (line?.delete(share) && line.size === 0) this.#lines.delete(share.held);
  }
}
