/**
 * The actor that serves a bucket, on the node that owns it.
 *
 * Other nodes call its methods, also nodes of other versions: do not rename them, nor the fields of
 * what they take and return.
 *
 * @module
 */

import type { NodeId } from "../../address.ts";
import { sleep } from "../../world/clock.ts";
import { isPulsingError } from "../../errors.ts";
import type { BucketStats } from "../../queues.ts";
import type { ActorContext, ActorSystem } from "../../system/actor_system.ts";
import { context } from "../../system/global.ts";
import {
  actorOn,
  findOn,
  type KeyedActor,
  onOwnersChange,
  type OwnersChange,
} from "../../system/services/key_owners.ts";
import { runInBackground } from "../../system/services/background_work.ts";
import { remote, type RemoteClass } from "../../system/remote.ts";
import { runtimeActor } from "../../system/services/runtime_actors.ts";
import { resourcesOf } from "../../system/services/system_resources.ts";
import type { BucketGroup, GroupUpdate } from "../groups/bucket_group.ts";
import { BucketGroups } from "../groups/bucket_groups.ts";
import { bucketActorName, bucketKey, type BucketName } from "../bucket_name.ts";
import type { QueueDefinition } from "../definition.ts";
import { Notifier } from "../notifier.ts";
import { bucketsOf } from "./node_buckets.ts";
import { Ownership } from "./ownership.ts";
import { notOwner } from "../ownership_error.ts";
import { announceLeaving } from "./queue_node.ts";
import { type PutRequest, type PutTarget, storeBatch } from "./put_request.ts";
import type { ReadLimits, StoredBatch } from "../storage.ts";
import type { BucketPart } from "./takeover.ts";

/** What a handle learns when it opens a bucket. */
export interface Attachment {
  /** What is known of the queue; empty before its first writer. */
  readonly definition: QueueDefinition;
  /** Identifies the log. Offsets are only valid within the same log. */
  readonly logId: string;
  /** The offset that the next record gets. */
  readonly end: number;
  /** Up to which size puts may be merged, if the storage has a limit. */
  readonly maxBatchBytes?: number | undefined;
}

/** What the actor needs while it runs. */
interface BucketRuntime {
  readonly actor: ActorContext;
  readonly system: ActorSystem;
  readonly ownership: Ownership;
  /** Where `put` stores batches. */
  readonly target: PutTarget;
  /** Calls the actor when members come and go. */
  readonly ownersListener: Disposable;
  /** Lists the bucket among those of the node. */
  readonly registration: Disposable;
}

const UNKNOWN_QUEUE: Attachment = { definition: {}, logId: "", end: 0 };
const OFFER_RETRY_MS = 250;

/** Serves one bucket, as long as this node owns it; see `ownership.ts`. */
class Bucket {
  readonly #name: BucketName;
  readonly #defined = new Notifier();
  readonly #ended = new AbortController();
  #startedRuntime: BucketRuntime | undefined = undefined;
  #groups: BucketGroups | undefined = undefined;
  #offering: Promise<void> | undefined = undefined;

  constructor(queue: string, bucketId: number) {
    this.#name = { queue, bucketId };
  }

  onStart(): void {
    const actor = context();
    const { system } = actor;
    const ownership = new Ownership(system, this.#name, (nodeId) => {
      return findOn(system, nodeId, bucketActorName(this.#name), QueueBucket);
    });
    this.#startedRuntime = {
      actor,
      system,
      ownership,
      target: {
        name: this.#name,
        clock: resourcesOf(system).clock,
        log: () => ownership.owned.log,
        signal: () => this.#signal(),
      },
      ownersListener: onOwnersChange(system, (change) => this.#ownersChanged(change)),
      registration: bucketsOf(system).add({
        ...this.#name,
        get open() {
          return ownership.open;
        },
        handOver: () => this.#handOver(),
      }),
    };
  }

  async onStop(): Promise<void> {
    this.#ended.abort();
    this.#startedRuntime?.ownersListener[Symbol.dispose]();
    this.#startedRuntime?.registration[Symbol.dispose]();
    await this.#startedRuntime?.ownership.close();
  }

  /**
   * Opens the bucket if it is not open yet, and returns what a handle needs to know.
   *
   * @param requested What the handle knows of the queue, or requests for it.
   * @param from A node that has the bucket open and wants this one to take it over.
   */
  async attach(requested: QueueDefinition, from?: NodeId): Promise<Attachment> {
    const wasOpen = this.#ownership.open !== undefined;
    try {
      const open = await this.#ownership.take(requested);
      if (open === undefined) return UNKNOWN_QUEUE;
      this.#defined.notify();
      if (wasOpen && from !== undefined) await this.#ownership.merge(from);
      const { id: logId, end, maxBatchBytes } = open.log;
      return { definition: open.definition, logId, end, maxBatchBytes };
    } finally {
      this.#ownersChanged("nodes"); // stops this actor if another node owns the bucket
    }
  }

  /** Waits until the number of buckets is known: until the queue has a first writer. */
  async defined(): Promise<void> {
    const signal = this.#signal();
    while (this.#ownership.open?.definition.numBuckets === undefined && !signal.aborted) {
      await this.#defined.wait(signal);
    }
  }

  /** Stores a batch, and returns the offset of its first record. */
  put(request: PutRequest): number | Promise<number> {
    return storeBatch(request, this.#runtime.target);
  }

  /**
   * Returns the batches from an offset on.
   *
   * @param wait Whether to wait until there is one, or the caller gives up.
   */
  read(
    offset: number,
    limits: ReadLimits,
    wait: boolean,
  ): readonly StoredBatch[] | Promise<readonly StoredBatch[]> {
    const { log } = this.#ownership.owned;
    return !wait || offset < log.end ? log.read(offset, limits) : this.#readLater(offset, limits);
  }

  /** Makes everything durable that was put before. */
  async flush(): Promise<void> {
    await this.#ownership.owned.log.flush();
  }

  /** Statistics of the bucket. */
  stats(): BucketStats {
    const { log } = this.#ownership.owned;
    const waiting = log.waiting + log.newCommits.waiting;
    return { nodeId: this.#system.nodeId, end: log.end, waiting };
  }

  /**
   * Adds a reader to a group, for as long as it reads this stream.
   *
   * @param reader The id of the reader.
   * @param grant The last grant that the reader got, if it lost the connection to this bucket.
   * @returns Whether the reader has the bucket: at once, and after every change.
   */
  async *attend(group: string, reader: string, grant?: number): AsyncGenerator<GroupUpdate, void> {
    const { signal } = context();
    const either = AbortSignal.any([this.#signal(), this.#ownership.owned.log.ended]);
    yield* (await this.#group(group)).attend(reader, grant, either);
    // The bucket has stopped or moved, and the reader still wants it: it must look for it again.
    if (!signal.aborted) throw notOwner(this.#name, this.#system.nodeId);
  }

  /** Takes the bucket back from a reader, for the next one of its group. */
  async giveBack(group: string, grant: number): Promise<void> {
    await (await this.#group(group)).giveBack(grant);
  }

  /** Stores how far a group has read; `false` if another reader has the bucket by now. */
  async commit(group: string, grant: number, offset: number): Promise<boolean> {
    return await (await this.#group(group)).commit(grant, offset);
  }

  /** Hands the bucket over to its new owner, one part per call; see `takeover.ts`. */
  async leave(to: NodeId, from: number): Promise<BucketPart | undefined> {
    const part = await this.#ownership.handOver(to, from);
    if (part === undefined) this.#runtime.actor.stop();
    return part;
  }

  async #readLater(offset: number, limits: ReadLimits): Promise<readonly StoredBatch[]> {
    const signal = this.#signal();
    for (;;) {
      const { log } = this.#ownership.owned;
      if (offset < log.end || signal.aborted) return await log.read(offset, limits);
      await log.newRecords.wait(signal);
    }
  }

  #group(group: string): Promise<BucketGroup> {
    const { log } = this.#ownership.owned;
    if (this.#groups?.log !== log) {
      const { bucketId } = this.#name;
      this.#groups = new BucketGroups({ bucketId, log, resources: resourcesOf(this.#system) });
    }
    return this.#groups.open(group);
  }

  get #ownership(): Ownership {
    return this.#runtime.ownership;
  }

  get #system(): ActorSystem {
    return this.#runtime.system;
  }

  get #runtime(): BucketRuntime {
    if (this.#startedRuntime !== undefined) return this.#startedRuntime;
    throw new TypeError("Cannot use bucket: it was not spawned");
  }

  /** Aborts when the caller gives up, or the bucket stops. */
  #signal(): AbortSignal {
    return AbortSignal.any([context().signal, this.#ended.signal]);
  }

  #ownersChanged(change: OwnersChange): void {
    if (change === "shutdown") {
      this.#ended.abort();
      return;
    }
    const step = this.#ownership.nextStep();
    if (step === "end") this.#runtime.actor.stop();
    else if (step === "offer") {
      this.#offering ??= runInBackground(() => this.#offer()).catch((error) => {
        resourcesOf(this.#system).logger.error("a bucket cannot be given to its owner", { error });
      }).finally(() => this.#offering = undefined);
    }
  }

  /** Hands records in memory over to the next owner, since this node leaves. */
  async #handOver(): Promise<void> {
    await this.#ownership.settled();
    if (this.#ownership.open?.log.volatile === undefined) return;
    this.#ownersChanged("nodes");
    await this.#offering;
  }

  /**
   * Asks the new owner to take the bucket over, until it does. This node serves the bucket
   * meanwhile.
   */
  async #offer(): Promise<void> {
    const { clock, logger } = resourcesOf(this.#system);
    const { signal } = this.#ended;
    while (!signal.aborted && this.#ownership.nextStep() === "offer") {
      const owner = bucketsOf(this.#system).ownerOf(this.#name);
      try {
        await this.#offerTo(owner);
      } catch (error) {
        this.#ownership.notTaken(owner);
        logger.debug("the owner of a bucket does not take it yet", { ...this.#name, owner, error });
        if (isPulsingError(error, "class-not-registered")) return; // too old to have queues
      }
      const isSame = bucketsOf(this.#system).ownerOf(this.#name) === owner;
      if (isSame && this.#ownership.nextStep() === "offer") {
        await sleep(clock, OFFER_RETRY_MS, signal).catch(() => {}); // the bucket stops
      }
    }
  }

  async #offerTo(owner: NodeId): Promise<void> {
    const { nodeId } = this.#system;
    const buckets = bucketsOf(this.#system);
    if (buckets.isLeaving(nodeId) && !await announceLeaving(this.#system, owner)) {
      return buckets.markLeaving(owner);
    }
    const actor = await actorOn(this.#system, owner, bucketActor(this.#name));
    await actor.attach(this.#ownership.owned.definition, nodeId);
  }
}

/** The class under which all nodes know {@link Bucket}. */
export const QueueBucket: RemoteClass<typeof Bucket> = remote(runtimeActor(Bucket), {
  name: "pulsing-bucket",
});

/** Describes the actor of a bucket, so that it can be found or made on its owner. */
export function bucketActor(name: BucketName): KeyedActor<typeof QueueBucket> {
  return {
    key: bucketKey(name),
    name: bucketActorName(name),
    cls: QueueBucket,
    args: [name.queue, name.bucketId],
  };
}
