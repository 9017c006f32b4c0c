/** The storage that a restore fills: it opens classes and buckets, and finds and removes data. */

import type { StorageOptions } from "../contracts/storage_options.ts";
import { keyText, SCHEDULE_KEY } from "../entity/key.ts";
import { memoryOf } from "../entity/node_entities.ts";
import { backendOf } from "../entity/storage/backends.ts";
import { assertMethods } from "../entity/storage/storage_methods.ts";
import { isPulsingError } from "../errors.ts";
import { backendNamed } from "../queue/backend_loading.ts";
import { NodeBuckets } from "../queue/bucket/node_buckets.ts";
import { type BucketName, STATE_SUFFIX } from "../queue/bucket_name.ts";
import { QueueHandle } from "../queue/clients/queue_handle.ts";
import { remove } from "../queue/clients/removal.ts";
import { notOwner } from "../queue/ownership_error.ts";
import { BucketState, HAS_STATE } from "../queue/state/bucket_state.ts";
import { LARGE_PART_BYTES } from "../queue/state/logged_table.ts";
import type { BucketOpening, BucketStorage } from "../queue/storage.ts";
import type { ServiceHost } from "../system/services/service_host.ts";
import { sleep } from "../world/clock.ts";
import type { OpenedBucket } from "./bucket_writer.ts";
import type { ClassStorage } from "./class_writer.ts";
import { attach, bucketOpening, classOpening } from "./openings.ts";
import type { Snapshot } from "./snapshot.ts";
import { snapshotOf, storeRequests } from "./snapshots.ts";

/** How long the server may still show the claims of a process that was killed. */
const CLAIM_MS = 5_000;
/** How many keys are deleted at once. */
const DELETED_KEYS = 1_000;

/** What a storage has. The snapshot is over, so that nothing waits for it. */
export interface Contents extends Pick<Snapshot, "classes" | "buckets" | "mayBeInUse"> {
  /** Names some of its data; `undefined` if it has only what an app leaves by starting. */
  readonly data: string | undefined;
}

/** The option `storage` of a node. */
export class RestoreTarget {
  readonly #host: ServiceHost;
  readonly #storage: StorageOptions;

  constructor(host: ServiceHost, storage: StorageOptions) {
    this.#host = host;
    this.#storage = storage;
  }

  async contents(): Promise<Contents> {
    await using snapshot = await snapshotOf(this.#host, this.#storage);
    const { classes, buckets, mayBeInUse } = snapshot;
    return { classes, buckets, mayBeInUse, data: await dataIn(snapshot) };
  }

  /** @throws {PulsingRuntimeError} Kind `"storage-in-use"`: another process has a queue open. */
  async expectClosed({ buckets }: Contents): Promise<void> {
    for (const name of buckets) {
      await using _bucket = await this.openBucket(name);
    }
  }

  /** Deletes classes, queues and requests. If it is interrupted, the rest can still be listed. */
  async clear({ classes, buckets }: Contents): Promise<void> {
    const host = this.#host;
    for (const name of classes) await this.#clearClass(name);
    if (this.#storage.backend === "memory") {
      for (const { queue } of buckets.filter(({ bucketId }) => bucketId === 0)) {
        await remove(
          await QueueHandle.open(host, queue, { requested: {}, signal: undefined }),
          host.clock,
        );
      }
      return;
    }
    for (const name of buckets.toReversed()) await this.#clearBucket(name);
    if (this.#storage.backend === "postgres") await storeRequests(host, "none");
  }

  async openClass(name: string): Promise<ClassStorage> {
    const { backend = "sqlite" } = this.#storage;
    const storage = backend === "memory"
      ? memoryOf(this.#host, name)
      : await (await backendOf(backend))(classOpening(this.#host, this.#storage, name));
    assertMethods(storage, ["commit", "delete", "keys"], "a restore");
    return storage;
  }

  /** @throws {PulsingRuntimeError} Kind `"storage-in-use"`: a node has the bucket open. */
  async openBucket(name: BucketName, numBuckets: number = 1): Promise<OpenedBucket> {
    if (this.#storage.backend === "memory") return await this.#openInMemory(name, numBuckets);
    const opening = bucketOpening(this.#host, this.#storage, name);
    const ofJobs = { ...opening, queue: name.queue + STATE_SUFFIX, purpose: "state" } as const;
    const storage = await this.#open(opening);
    const state = new BucketState(storage, () => this.#open(ofJobs), LARGE_PART_BYTES);
    const close = async () => {
      await Promise.all([state.close(), storage.close()]);
    };
    return { storage, state, [Symbol.asyncDispose]: close };
  }

  async #open(opening: BucketOpening): Promise<BucketStorage> {
    const { clock, ended } = this.#host;
    const { backend = "sqlite" } = this.#storage;
    const open = await backendNamed(backend);
    const deadline = clock.now() + (backend === "sqlite" ? 0 : CLAIM_MS);
    for (;;) {
      try {
        return await open(opening);
      } catch (error) {
        if (!isPulsingError(error, "storage-in-use") || clock.now() >= deadline) throw error;
      }
      await sleep(clock, CLAIM_MS / 20, ended);
    }
  }

  /** A bucket in memory exists only while it is served, so this node serves it from now on. */
  async #openInMemory(name: BucketName, numBuckets: number): Promise<OpenedBucket> {
    const host = this.#host;
    await attach(host, name, { numBuckets });
    const { log, served } = host.service(NodeBuckets).find(name) ?? {};
    if (log?.volatile === undefined || served === undefined) throw notOwner(name, host.nodeId);
    const onFilled = () => served.resume();
    const keep = () => Promise.resolve();
    return { storage: log.volatile, state: log.state, onFilled, [Symbol.asyncDispose]: keep };
  }

  async #clearClass(name: string): Promise<void> {
    const storage = await this.openClass(name);
    const erase = async (key: string) => {
      const revision = await storage.revision?.(key);
      if (revision) await storage.delete(key, revision);
    };
    try {
      const keys: string[] = [];
      for await (const key of storage.keys("")) {
        keys.push(key);
        if (keys.length < DELETED_KEYS) continue;
        this.#host.draining.throwIfAborted();
        await Promise.all(keys.splice(0).map(erase));
      }
      await Promise.all(keys.map(erase));
    } finally {
      await storage.close();
    }
  }

  async #clearBucket(name: BucketName): Promise<void> {
    await using bucket = await this.openBucket(name);
    if (await bucket.storage.committed(HAS_STATE) > 0) await bucket.state.open();
    await bucket.state.destroy();
    await bucket.storage.upkeep?.destroy();
  }
}

async function dataIn(snapshot: Snapshot): Promise<string | undefined> {
  for (const name of snapshot.classes) {
    for await (const parts of snapshot.entities(name)) {
      const isData = parts.some((one) =>
        one.kind === "entity" && one.key !== keyText(SCHEDULE_KEY)
      );
      if (isData) return `class "${name}"`;
    }
  }
  for (const name of snapshot.buckets) {
    for await (const part of snapshot.bucket(name)) {
      if (part.kind === "bucket" && part.end > 0) return `queue "${name.queue}"`;
    }
  }
  for await (const _ of snapshot.requests?.() ?? []) return "requests of the SQL functions";
  return snapshot.unnamedQueues.map((name) => `queue "${name}"`)[0];
}
