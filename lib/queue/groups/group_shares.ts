/**
 * Tells the readers of each group which buckets to ask for. Bucket 0 does this for its queue.
 *
 * A share is only advice, and is not stored. Each bucket still grants itself to one reader at a
 * time; see `group_decision.ts`.
 *
 * @module
 */

import { Notifier } from "../notifier.ts";
import { type Shares, withoutReader, withReader } from "./share_decision.ts";

/** A reader that asks for its share. Part of the protocol between nodes. */
export interface ShareRequest {
  readonly group: string;
  readonly reader: string;
  readonly numBuckets: number;
  /** Its last share, if it lost the connection. */
  readonly had: readonly number[];
}

const NO_SHARES: Shares = new Map();

/** The shares of all groups of a queue. */
export class GroupShares {
  readonly #groups = new Map<string, Shares>();
  /** Wakes the newest connection of each reader. */
  readonly #readers = new Map<string, Notifier>();

  /** Counts a reader for as long as the stream is read, and yields each share that it gets. */
  async *follow(
    request: ShareRequest,
    signal: AbortSignal,
  ): AsyncGenerator<readonly number[], void> {
    const { group, reader, numBuckets, had } = request;
    const changed = new Notifier();
    this.#readers.set(reader, changed);
    try {
      this.#change(group, (shares) => withReader(shares, numBuckets, reader, had));
      while (!signal.aborted) {
        const { count } = changed;
        yield this.#groups.get(group)?.get(reader) ?? [];
        if (changed.count === count) await changed.wait(signal);
      }
    } finally {
      if (this.#readers.get(reader) === changed) {
        this.#readers.delete(reader);
        this.#change(group, (shares) => withoutReader(shares, numBuckets, reader));
      }
    }
  }

  #change(group: string, decide: (shares: Shares) => Shares): void {
    const before = this.#groups.get(group) ?? NO_SHARES;
    const after = decide(before);
    if (after.size === 0) this.#groups.delete(group);
    else this.#groups.set(group, after);
    for (const [reader, share] of after) {
      const old = before.get(reader);
      const isSame = old?.length === share.length && share.every((one, at) => one === old[at]);
      if (!isSame) this.#readers.get(reader)?.notify();
    }
  }
}
