/**
 * Who uses a bucket, and since when it and its groups are idle.
 *
 * The start of an idle time is stored, so that restarts and moves do not begin it again.
 *
 * @module
 */

import type { BucketLog } from "../bucket_log.ts";

const IDLE = "$idle";

/** The metadata that says since when a group is idle; 0 while it is not. */
export function idleKeyOf(group: string): string {
  return `${IDLE} ${group}`;
}

/** Counts the readers and workers of each group, and notes other calls. */
export class BucketUsage {
  readonly #log: BucketLog;
  readonly #members = new Map<string, number>();
  /** The stored times, by their names. */
  readonly #idleSince: Map<string, number>;

  constructor(log: BucketLog) {
    this.#log = log;
    this.#idleSince = new Map(
      [...log.commits].filter(([name, at]) => name.startsWith(IDLE) && at > 0),
    );
  }

  /** Whether a group has members here. Without a group: whether any has, or a reader waits. */
  isActive(group?: string): boolean {
    if (group !== undefined) return this.#members.has(group);
    return this.#members.size > 0 || this.#log.newRecords.waiting > 0;
  }

  /** Notes a put or a read. */
  touch(): void {
    if (this.#idleSince.size > 0) this.#wake(IDLE);
  }

  /** Counts a member of a group, until the result is disposed. */
  enter(group: string): Disposable {
    const count = (change: number) => {
      const members = (this.#members.get(group) ?? 0) + change;
      if (members === 0) this.#members.delete(group);
      else this.#members.set(group, members);
    };
    count(1);
    this.touch();
    this.#wake(idleKeyOf(group));
    return { [Symbol.dispose]: () => count(-1) };
  }

  /** For how long a group, or the bucket, is known to be idle. */
  idleMs(now: number, group?: string): number {
    return now - (this.#idleSince.get(group === undefined ? IDLE : idleKeyOf(group)) ?? now);
  }

  /** Begins the idle time of a group, or of the bucket, unless it is active or idle already. */
  async mark(now: number, group?: string): Promise<void> {
    const name = group === undefined ? IDLE : idleKeyOf(group);
    if (this.isActive(group) || this.#idleSince.has(name)) return;
    this.#idleSince.set(name, now);
    await this.#log.commit(name, now);
  }

  /** Forgets a group that was removed. */
  forget(group: string): void {
    this.#idleSince.delete(idleKeyOf(group));
  }

  #wake(name: string): void {
    if (!this.#idleSince.delete(name)) return;
    // If this fails, the next opening finds the stored time, and the next use clears it.
    this.#log.commit(name, 0).catch(() => {});
  }
}
