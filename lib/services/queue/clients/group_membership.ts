/**
 * The streams with which a queue's reader belongs to its consumer group. The group divides the
 * queue's buckets (partitions) among its readers: each gets a share, and a bucket grants itself to
 * one reader at a time.
 *
 * One stream from bucket 0 tells the reader its share. It then has a seat at each bucket of that
 * share: a stream on which the bucket sends its grants. A bucket stays with a reader for as long as
 * that reader keeps its seat.
 *
 * If the owner of bucket 0 is of a version without shares, the reader has a seat at all buckets,
 * and each bucket chooses its reader.
 *
 * @module
 */

import { runInBackground } from "../../hosting/run_outside_call.ts";
import type { ServiceHost } from "../../../actors/system/services/service_host.ts";
import { sleep } from "../../../base/platform/clock.ts";
import type { GroupUpdate } from "../groups/bucket_group.ts";
import type { FoundBucket } from "./bucket_client.ts";
import type { QueueHandle } from "./queue_handle.ts";

/** The wait before a reader joins again, after a bucket has failed and not only moved. */
const REJOIN_MS = 1_000;

/** The reader whose seats these are. */
export interface GroupMember {
  readonly handle: QueueHandle;
  readonly group: string;
  readonly reader: string;
  readonly host: ServiceHost;
  /** Ends all streams. */
  readonly ended: AbortSignal;
  /** The last grant that it got for a bucket. */
  grantOf(bucketId: number): number | undefined;
  onUpdate(bucketId: number, update: GroupUpdate): void;
  /** Called when {@link GroupMembership.surplus} may have changed. */
  onShare(): void;
}

interface BucketAssignment {
  readonly left: AbortController;
  /**
   * Whether the seat comes from a share that bucket 0 has assigned, not from asking all buckets.
   */
  readonly isPlanned: boolean;
}

/** Follows the share of a reader. It takes seats by itself, and leaves them when it is told to. */
export class GroupMembership {
  readonly #reader: GroupMember;
  readonly #seats = new Map<number, BucketAssignment>();
  readonly #streams = new Set<Promise<unknown>>();
  readonly #resigned = new AbortController();
  readonly #joined = Promise.withResolvers<void>();
  /** Seats whose buckets have not answered yet. */
  readonly #unanswered = new Set<number>();
  #share: ReadonlySet<number> = new Set();
  /** Whether the owner of bucket 0 assigns shares. */
  #isPlanned = true;

  constructor(reader: GroupMember) {
    this.#reader = reader;
  }

  /** The buckets at which the reader should leave its seat. */
  get surplus(): number[] {
    return [...this.#seats].flatMap(([bucketId, { isPlanned }]) => {
      return this.#share.has(bucketId) && isPlanned === this.#isPlanned ? [] : [bucketId];
    });
  }

  /** Joins the group. Resolves when every bucket of the first share has answered. */
  join(numBuckets: number): Promise<void> {
    const { handle, group, reader, host: { clock } } = this.#reader;
    this.#follow(0, this.#resigned.signal, async ({ actor, hasJobs }, signal) => {
      const had = this.#isPlanned ? [...this.#share] : [];
      this.#isPlanned = hasJobs === true;
      if (this.#isPlanned) {
        const shares = actor.$with({ signal }).shares({ group, reader, numBuckets, had });
        for await (const share of shares) if (!signal.aborted) this.#setShare(share);
        return;
      }
      this.#setShare(Array(numBuckets).keys());
      await sleep(clock, REJOIN_MS, signal);
      handle.bucket(0).forget();
    });
    return this.#joined.promise;
  }

  /** Gives the share to the other readers. All seats are surplus when this resolves. */
  async resign(): Promise<void> {
    this.#resigned.abort();
    const turn = this.#reader.handle.bucket(0).turn();
    if (turn !== undefined) await turn;
    this.#setShare([]);
  }

  /** Leaves a seat that is surplus. */
  leave(bucketId: number): void {
    this.#seats.get(bucketId)?.left.abort();
    this.#seats.delete(bucketId);
    if (this.#share.has(bucketId)) this.#sit(bucketId); // on other terms than before
    else this.#answered(bucketId);
  }

  /** Waits for the end of all streams. */
  async ended(): Promise<void> {
    await Promise.all(this.#streams);
  }

  #setShare(share: Iterable<number>): void {
    this.#share = new Set(this.#resigned.signal.aborted ? [] : share);
    for (const bucketId of this.#share) if (!this.#seats.has(bucketId)) this.#sit(bucketId);
    this.#reader.onShare();
    if (this.#unanswered.size === 0) this.#joined.resolve();
  }

  #sit(bucketId: number): void {
    const { group, reader, grantOf, onUpdate } = this.#reader;
    const left = new AbortController();
    const isPlanned = this.#isPlanned;
    this.#seats.set(bucketId, { left, isPlanned });
    this.#unanswered.add(bucketId);
    this.#follow(bucketId, left.signal, async ({ actor }, signal) => {
      const grant = grantOf(bucketId);
      const updates = actor.$with({ signal }).attend(group, reader, grant, { isPlanned });
      for await (const update of updates) {
        if (signal.aborted) return;
        onUpdate(bucketId, update);
        this.#answered(bucketId);
      }
    });
  }

  #answered(bucketId: number): void {
    const wasUnanswered = this.#unanswered.delete(bucketId);
    if (wasUnanswered && this.#unanswered.size === 0) this.#joined.resolve();
  }

  /** Reads a stream of a bucket until a signal aborts, and again when the bucket has moved. */
  #follow(
    bucketId: number,
    until: AbortSignal,
    read: (bucket: FoundBucket, signal: AbortSignal) => Promise<void>,
  ): void {
    const { handle, group, ended, host: { clock, logger } } = this.#reader;
    const signal = AbortSignal.any([ended, until]);
    const operation = `read bucket ${bucketId} of queue "${handle.queue}" in group "${group}"`;
    const call = (bucket: FoundBucket) => read(bucket, signal);
    const stream: Promise<unknown> = runInBackground(async () => {
      while (!signal.aborted) {
        try {
          await handle.bucket(bucketId).run({ call, operation, timeoutMs: Infinity, signal });
        } catch (error) {
          if (signal.aborted) return;
          this.#joined.reject(error);
          logger.warn("a reader does not reach its group", { group, bucketId, error });
          await sleep(clock, REJOIN_MS, signal).catch(() => {}); // the reader is closed
        }
      }
    }).finally(() => this.#streams.delete(stream));
    this.#streams.add(stream);
  }
}
