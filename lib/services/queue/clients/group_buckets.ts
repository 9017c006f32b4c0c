/**
 * The buckets (partitions) of a queue that a reader gets from its consumer group, and the reader's
 * commits to them. The buckets change when readers come and go.
 *
 * A reader's _share_ is the set of buckets that the group wants it to have. At each of them it has
 * a _seat_: an open stream on which the bucket says whether the reader has it. A bucket is given
 * with a _grant_, a number that the reader passes with its commits. A _cursor_ is the reader's
 * position in one bucket.
 *
 * @module
 */

import { type PulsingError, PulsingRuntimeError } from "../../../base/errors.ts";
import type { Timer } from "../../../base/platform/clock.ts";
import type { QueueWaitOptions } from "../../../base/contracts/queue_options.ts";
import { runInBackground } from "../../hosting/run_outside_call.ts";
import type { ServiceHost } from "../../../actors/system/services/service_host.ts";
import { within } from "../../../actors/system/services/waiting.ts";
import { BucketCursor } from "./bucket_cursor.ts";
import type { GroupUpdate } from "../groups/bucket_group.ts";
import { Notifier } from "../notifier.ts";
import { DEFAULT_TIMEOUT_MS } from "./default_timeout.ts";
import { GroupMembership } from "./group_membership.ts";
import type { QueueHandle } from "./queue_handle.ts";
import type { ReaderBuckets } from "./reader_buckets.ts";

/** What a reader of a group needs. */
export interface GroupBucketsOptions {
  readonly handle: QueueHandle;
  readonly group: string;
  /** The id of the reader, different for each one. */
  readonly reader: string;
  /** How long it keeps a bucket of another reader's share, if it neither commits nor reads more. */
  readonly leaseMs: number;
  readonly host: ServiceHost;
}

/**
 * How long a reader keeps a bucket of another reader's share, if it reads more without a commit.
 */
const OVERDUE_MS = 5_000;

/** A bucket that this reader has. */
interface HeldBucket {
  readonly grant: number;
  readonly cursor: BucketCursor;
  /** How far the group has committed. */
  committed: number;
  /** How far it had committed when the reader last joined the bucket. */
  committedAtJoin?: number;
  /** Whether the bucket must be given back: its records are not given out any more. */
  isRecalled: boolean;
}

/** Joins a group, and keeps track of the buckets it gets. */
export class GroupBuckets implements ReaderBuckets {
  readonly areShared = true;
  readonly #options: GroupBucketsOptions;
  readonly #held = new Map<number, HeldBucket>();
  /** Buckets with records that were given out, but cannot be committed any more. */
  readonly #uncommitted = new Set<number>();
  readonly #changes = new Notifier();
  readonly #closed = new AbortController();
  /** Aborts when the reader is closed, or its system shuts down. */
  readonly #ended: AbortSignal;
  readonly #seats: GroupMembership;
  /** Buckets that are no longer in its share, but have records that are being worked on. */
  readonly #surplus = new Map<number, { readonly dueAt: number; readonly timer: Timer }>();
  #hasJoined = false;
  #resigning: Promise<void> | undefined = undefined;
  #cursors: readonly BucketCursor[] | undefined = undefined;

  constructor(options: GroupBucketsOptions) {
    this.#options = options;
    this.#ended = AbortSignal.any([this.#closed.signal, options.host.ended]);
    this.#seats = new GroupMembership({
      ...options,
      ended: this.#ended,
      grantOf: (bucketId) => this.#rejoin(bucketId),
      onUpdate: (bucketId, update) => this.#accept(bucketId, update),
      onShare: () => this.#leaveSurplus(),
    });
  }

  get cursors(): readonly BucketCursor[] {
    this.#cursors ??= [...this.#held]
      .filter(([bucketId, { isRecalled }]) => !isRecalled && !this.#surplus.has(bucketId))
      .sort(([one], [other]) => one - other)
      .map(([, { cursor }]) => cursor);
    return this.#cursors;
  }

  /**
   * @returns Resolves when every bucket of its share has said whether the reader has it.
   * @throws {PulsingRuntimeError} kind `"shutdown"`: the system shuts down.
   */
  async begin(signal: AbortSignal = this.#ended): Promise<void> {
    const { handle: { definition: { numBuckets } }, host: { draining } } = this.#options;
    draining.throwIfAborted();
    if (numBuckets === undefined || this.#hasJoined) return;
    this.#hasJoined = true;
    const all = this.#seats.join(numBuckets);
    const { host, handle, group } = this.#options;
    const operation = `join group "${group}" of queue "${handle.queue}"`;
    const either = AbortSignal.any([signal, this.#closed.signal, draining]);
    await within(host.clock, all, operation, { timeoutMs: DEFAULT_TIMEOUT_MS, signal: either });
  }

  async change(signal: AbortSignal): Promise<void> {
    if (this.#hasJoined) return await this.#changes.wait(signal);
    await this.#options.handle.defined(signal);
    if (!signal.aborted) await this.begin();
  }

  async commit(options: QueueWaitOptions): Promise<void> {
    const { host, handle, group } = this.#options;
    const operation = `commit in group "${group}" of queue "${handle.queue}"`;
    const all = [...this.#held].map(([bucketId, held]) => this.#commit(bucketId, held));
    await within(host.clock, Promise.all(all), operation, options);
    if (this.#uncommitted.size === 0) return;
    const error = this.#notCommitted([...this.#uncommitted]);
    this.#uncommitted.clear();
    throw error;
  }

  rewind(): void {
    for (const [bucketId, { cursor, committed, isRecalled, grant }] of this.#held) {
      cursor.seek(committed);
      if (isRecalled) this.#giveBack(bucketId, grant);
    }
    this.#uncommitted.clear();
    this.#leaveSurplus();
  }

  readsOn(): void {
    if (this.#surplus.size === 0) return;
    for (const bucketId of this.#surplus.keys()) this.#leaveWithin(bucketId, OVERDUE_MS);
  }

  leaveIdle(): void {
    this.#resigning = this.#seats.resign();
  }

  async close(): Promise<void> {
    await this.#resigning;
    this.#closed.abort();
    for (const { timer } of this.#surplus.values()) timer.cancel();
    await this.#seats.ended();
  }

  /** Leaves the buckets outside of its share that have nothing to commit. */
  #leaveSurplus(): void {
    const surplus = new Set(this.#seats.surplus);
    for (const [bucketId, { timer }] of this.#surplus) {
      if (surplus.has(bucketId)) continue;
      this.#surplus.delete(bucketId);
      timer.cancel();
    }
    for (const bucketId of surplus) {
      const held = this.#held.get(bucketId);
      if (held === undefined || held.cursor.offset === held.committed) this.#leave(bucketId);
      else this.#leaveWithin(bucketId, this.#options.leaseMs);
    }
    this.#changed();
  }

  /** Sets the time at which it leaves a bucket without a commit, unless an earlier one is set. */
  #leaveWithin(bucketId: number, ms: number): void {
    const { clock } = this.#options.host;
    const known = this.#surplus.get(bucketId);
    const dueAt = clock.now() + ms;
    if (this.#ended.aborted || (known !== undefined && known.dueAt <= dueAt)) return;
    known?.timer.cancel();
    this.#surplus.set(bucketId, { dueAt, timer: clock.setTimer(() => this.#leave(bucketId), ms) });
  }

  #leave(bucketId: number): void {
    this.#surplus.get(bucketId)?.timer.cancel();
    this.#surplus.delete(bucketId);
    this.#drop(bucketId);
    this.#seats.leave(bucketId);
  }

  /** Returns the grant with which to join a bucket again. */
  #rejoin(bucketId: number): number | undefined {
    const held = this.#held.get(bucketId);
    if (held !== undefined) held.committedAtJoin = held.committed;
    return held?.grant;
  }

  #accept(bucketId: number, { kind, grant, offset }: GroupUpdate): void {
    const held = this.#held.get(bucketId);
    switch (kind) {
      case "waiting":
        break; // a bucket that it had may be confirmed next
      case "kept":
        if (held === undefined) break;
        held.isRecalled = false;
        if (offset >= (held.committedAtJoin ?? 0)) break;
        held.committedAtJoin = offset;
        held.committed = offset; // the storage has lost commits, and perhaps records
        held.cursor.rewind(Math.min(offset, held.cursor.offset));
        break;
      case "granted": {
        this.#drop(bucketId);
        const cursor = new BucketCursor(this.#options.handle.bucket(bucketId), offset);
        this.#held.set(bucketId, { grant, cursor, committed: offset, isRecalled: false });
        break;
      }
      case "recalled":
        if (held?.grant === grant) held.isRecalled = true;
        this.#giveBack(bucketId, grant);
        break;
      case "revoked":
        this.#drop(bucketId);
    }
    if (this.#surplus.has(bucketId)) this.#leaveSurplus();
    this.#changed();
  }

  /** Forgets a bucket that another reader has, or had in the meantime. */
  #drop(bucketId: number): void {
    const held = this.#held.get(bucketId);
    if (held !== undefined && held.cursor.offset !== held.committed) {
      this.#uncommitted.add(bucketId);
    }
    this.#held.delete(bucketId);
  }

  /** Gives a bucket back, unless the reader can still commit records that were given out. */
  #giveBack(bucketId: number, grant: number): void {
    const held = this.#held.get(bucketId);
    if (held?.grant === grant && held.cursor.offset !== held.committed) return;
    if (held?.grant === grant) this.#held.delete(bucketId);
    const { handle, group, host: { logger } } = this.#options;
    const client = handle.bucket(bucketId);
    runInBackground(() =>
      client.run({
        call: ({ actor }) => actor.giveBack(group, grant),
        operation: `give back bucket ${bucketId} of queue "${handle.queue}"`,
        timeoutMs: DEFAULT_TIMEOUT_MS,
        signal: this.#ended,
      })
    ).catch((error) => logger.debug("a bucket was not given back", { group, bucketId, error }));
  }

  async #commit(bucketId: number, held: HeldBucket): Promise<void> {
    const { handle, group } = this.#options;
    const { cursor, cursor: { offset, rewinds } } = held;
    if (offset === held.committed) return;
    const isDone = await handle.bucket(bucketId).run({
      call: async (bucket) => {
        await cursor.follow(bucket);
        // After a rewind, the offset would also commit new records that nobody has read.
        return cursor.rewinds !== rewinds ||
          await bucket.actor.commit(group, held.grant, offset, bucket.opening);
      },
      operation: `commit bucket ${bucketId} of queue "${handle.queue}"`,
      timeoutMs: DEFAULT_TIMEOUT_MS,
    });
    if (isDone && cursor.rewinds === rewinds) held.committed = offset;
    if (!isDone && this.#held.get(bucketId) === held) this.#drop(bucketId);
    if (isDone && held.isRecalled) this.#giveBack(bucketId, held.grant);
    if (this.#surplus.has(bucketId)) this.#leaveSurplus();
    this.#changed();
  }

  #changed(): void {
    this.#cursors = undefined;
    this.#changes.notify();
  }

  #notCommitted(bucketIds: readonly number[]): PulsingError {
    const { handle, group } = this.#options;
    const which = bucketIds.toSorted((one, other) => one - other).join(", ");
    return new PulsingRuntimeError(
      `Cannot commit bucket ${which} of queue "${handle.queue}": it has moved to another reader of ` +
        `group "${group}" or to another node, and what was not committed is read again`,
      { kind: "not-owner" },
    );
  }
}
