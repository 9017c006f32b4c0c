/**
 * The open log of a bucket on its owner: the only way to the bucket's storage. It holds batches of
 * records, and numbers under names (`commit`). Three rules hold:
 *
 * 1. One call at a time reaches the storage. `use` is that lock.
 * 2. A call is answered only when all that it has written or seen is durable, unless its
 *    `durability` is "flush". Calls share that wait (`SharedSync`).
 * 3. Once the log is closed or handed over, calls fail with "not-owner" and have had no effect, so
 *    their callers can look for the bucket again.
 *
 * The files of an unused log may be closed (`OpenFiles`). `use` opens them again, so whatever reads
 * the storage or its state table outside of it must check `areFilesClosed` first.
 *
 * A volatile log ends with its node, so it also hands its records over to the next owner, and
 * adopts those of a former one.
 */

import type { NodeId } from "../../base/address.ts";
import type { RequestHandler } from "../../base/contracts/stored_requests.ts";
import { isPulsingError, type PulsingError } from "../../base/errors.ts";
import type { Clock, Timer } from "../../base/platform/clock.ts";
import { batchesOf, findBatch, PART_LIMITS } from "./batches.ts";
import { headerOf } from "../hosting/batch_format.ts";
import type { BucketName } from "./bucket_name.ts";
import { committedByAll, committedOffsets, type GroupOffsets } from "./group_offsets.ts";
import type { ClosableFiles, LockedStorage } from "./storage_extensions.ts";
import { Notifier } from "./notifier.ts";
import { NO_UPKEEP, notOwner, storageError } from "./storage_error.ts";
import type {
  BucketOpening,
  BucketStorage,
  ReadLimits,
  RecordBatch,
  StorageUpkeep,
  StoredBatch,
  VolatileStorage,
} from "./storage.ts";
import { Mutex } from "../../base/platform/mutex.ts";
import { BucketState } from "./state/bucket_state.ts";
import type { StorageReport } from "./storage_reports.ts";
import type { OpenFiles } from "./open_files.ts";

/** The id of every log that outlives its node. */
export const LASTING = "lasting";

/** The size up to which the last batch is kept in memory. */
const KEPT_BATCH_BYTES = 16_384;

/** Whether a call waits for the disk. */
export type Durability = BucketOpening["durability"];

/** What a log needs. */
export interface BucketLogOptions {
  /** Identifies the log. It changes when the records were lost: old offsets are invalid then. */
  readonly id: string;
  readonly name: BucketName;
  /** The node that has the log open. */
  readonly nodeId: NodeId;
  readonly storage: BucketStorage;
  /** What the storage was opened with; absent if it is volatile, and so has nothing to sync. */
  readonly opening?: { readonly clock: Clock; readonly durability: Durability };
  /** Where the state of jobs is kept; in memory if absent. */
  readonly state?: BucketState;
  /** The largest message that the links of this node take, in bytes. */
  readonly maxMessageBytes: number;
  readonly report?: StorageReport;
  /** Closes the files of the storage when others need the room. */
  readonly openFiles?: OpenFiles | undefined;
}

/** The groups and jobs that are served from a log. */
interface LogUser {
  /** Whether the files of the log may be closed. */
  isUnused(): boolean;
  /** Called while the files can still be read. */
  beforeFilesClose(): void;
}

/** A part of a log in memory on its way to another node. */
export interface LogPart {
  /** The offset at which the batches begin; the end of the log if there are none. */
  readonly start: number;
  readonly batches: readonly StoredBatch[];
  /** What was committed so far, metadata included. */
  readonly groups: readonly (readonly [group: string, offset: number])[];
}

/**
 * While calls come one at a time, only one flush in so many waits for the end of the turn, to see
 * whether more have come. On Deno that wait is a tenth of the CPU time of a lone put.
 */
const PROBED_EVERY = 8;

/**
 * How long a flush waits for an expected call. It is ample for a round trip in a data centre. If
 * the last flush took less than this, the next one runs during that round trip instead.
 */
const EXPECTED_MS = 2;

/** Whether a call has prompted another one, which could share its flush. */
type NextCall = "expected" | "unknown";

/** Which batches a log is known to have, while the records of other nodes are merged into it. */
export class KnownBatches {
  /** The headers of the batches before {@link KnownBatches.end}. */
  readonly headers: Set<string> = new Set();
  /** The offset up to which the log was searched. */
  end = 0;
}

/** Appends and reads, one call to the storage at a time. */
export class BucketLog {
  readonly id: string;
  readonly state: BucketState;
  /** Where the log ended when it was opened. */
  readonly openedEnd: number;
  /** Notified when records are appended, and when the log is closed. */
  readonly newRecords: Notifier = new Notifier();
  /** Notified when a group commits, since that may free space, and when the log is closed. */
  readonly newCommits: Notifier = new Notifier();

  readonly #name: BucketName;
  readonly #nodeId: NodeId;
  readonly #storage: LockedStorage;
  readonly #partBytes: number;
  readonly #report: StorageReport | undefined;
  readonly #openFiles: OpenFiles | undefined;
  readonly #ended = new AbortController();
  readonly #mutex = new Mutex();
  readonly #durability: Durability | undefined;
  readonly #sync: SharedSync | undefined;
  /** The commits since the log was opened, if the storage cannot list all. */
  readonly #seenCommits = new Map<string, number>();
  #user: LogUser | undefined = undefined;
  #nextCall: NextCall = "unknown";
  #isTakenOver = false;
  #lastBatch: StoredBatch | undefined = undefined;
  /** The error for all further calls, once the log is closed or handed over. */
  #refusal: PulsingError | undefined = undefined;
  /** The offset up to which the new owner has received the records. */
  #handedOver = 0;

  constructor(options: BucketLogOptions) {
    const { id, name, nodeId, storage, state, maxMessageBytes, report, openFiles } = options;
    this.id = id;
    this.openedEnd = storage.end;
    this.state = state ?? new BucketState(storage);
    this.#name = name;
    this.#nodeId = nodeId;
    this.#storage = storage;
    // The other half is left for the rest of the message.
    this.#partBytes = maxMessageBytes / 2;
    this.#report = report;
    this.#openFiles = openFiles;
    const { opening } = options;
    this.#durability = opening?.durability;
    this.#sync = opening && new SharedSync(opening.clock, this.#mutex, () => this.#flushShared());
    openFiles?.noteUse(this);
  }

  /** Names who serves the groups and jobs. Until then the log counts as unused. */
  setUser(user: LogUser): void {
    this.#user = user;
  }

  /** Aborts when the log is closed. */
  get ended(): AbortSignal {
    return this.#ended.signal;
  }

  /** Whether the log takes calls: it is neither closed nor handed over. */
  get isOpen(): boolean {
    return this.#refusal === undefined;
  }

  /** See {@link LockedStorage.files}. */
  get files(): ClosableFiles | undefined {
    return this.#storage.files;
  }

  /** Whether the files are closed until the next {@link BucketLog.use}. */
  get areFilesClosed(): boolean {
    return this.files?.areClosed() === true;
  }

  /** See {@link LogUser.isUnused}. */
  get isUnused(): boolean {
    return this.#user?.isUnused() ?? true;
  }

  /** The offset of the oldest record; 0 if the storage does not report it. */
  get start(): number {
    return this.#storage.upkeep?.start() ?? this.volatile?.start ?? 0;
  }

  /** What is known to be committed, metadata included. */
  get commits(): GroupOffsets {
    return this.#storage.upkeep?.commits() ?? this.volatile?.groups ?? this.#seenCommits;
  }

  /** Whether {@link BucketLog.upkeep} can be used. */
  get canDelete(): boolean {
    return this.#storage.upkeep !== undefined;
  }

  /** Whether {@link BucketLog.confirm} checks anything. */
  get canConfirm(): boolean {
    return this.#storage.confirm !== undefined;
  }

  /** The offset that the next record gets. */
  get end(): number {
    return this.#storage.end;
  }

  /** See {@link LockedStorage.endedOwner}. */
  get endedOwner(): NodeId | undefined {
    return this.#storage.endedOwner;
  }

  /** See {@link BucketStorage.maxBatchBytes}. */
  get maxBatchBytes(): number | undefined {
    return this.#storage.maxBatchBytes;
  }

  /**
   * How many records would be lost with this node: they are only in its memory, and not committed
   * by all groups.
   */
  get unread(): number {
    const { volatile } = this;
    if (volatile === undefined || !this.isOpen) return 0;
    const { start, end, groups } = volatile;
    // `committedByAll` is 0 without groups, and if a group has readers but no commit.
    return end - Math.max(start, this.#handedOver, committedByAll(groups));
  }

  /** Whether the bucket must be opened again, usually since another node has opened it. */
  get isTakenOver(): boolean {
    return this.#isTakenOver;
  }

  /** How many calls wait for the storage, or are running. */
  get waiting(): number {
    return this.#mutex.waiting;
  }

  /**
   * The storage, if it is in memory and so loses its records with its node. A new owner must copy
   * those records.
   */
  get volatile(): VolatileStorage | undefined {
    return isVolatile(this.#storage) ? this.#storage : undefined;
  }

  /**
   * Appends a batch.
   *
   * @param from Set if the batch may be stored already: the lowest offset at which it can be.
   * @returns The offset of its first record.
   */
  append(
    bytes: Uint8Array,
    count: number,
    from?: number,
    durability?: Durability,
  ): number | Promise<number> {
    return this.use(() => {
      if (from === undefined) return this.#add(bytes, count);
      return findBatch(this.#storage, bytes, from).then((offset) =>
        offset ?? this.#add(bytes, count)
      );
    }, durability);
  }

  /**
   * Returns the batches from the one that contains an offset on. At the end of the log it does not
   * ask the storage, and so returns nothing even if the log is closed.
   */
  read(
    offset: number,
    limits: ReadLimits,
  ): readonly StoredBatch[] | Promise<readonly StoredBatch[]> {
    return offset >= this.end && !this.areFilesClosed
      ? []
      : this.use(() => this.#storage.read(offset, this.#fitting(limits)));
  }

  /**
   * Returns the last batch without asking the storage, if it is small and contains `offset`. That
   * does not detect a takeover by another node, so the caller must write before it answers.
   */
  lastBatchWith(offset: number): StoredBatch | undefined {
    const last = this.#lastBatch;
    const isIn = last && offset >= Math.max(last.offset, this.start) &&
      offset < last.offset + last.count;
    return isIn ? last : undefined;
  }

  /** Announces a batch that was appended within {@link BucketLog.use}. Returns its offset. */
  noteAppend(offset: number, { count, bytes }: RecordBatch): number {
    // A server is slow to ask. For a file, the copy pays only if a worker waits for the batch.
    const isWanted = this.canConfirm || (this.newRecords.waiting > 0 && !isVolatile(this.#storage));
    const isKept = isWanted && bytes.length <= KEPT_BATCH_BYTES;
    // The bytes are copied, since they may be part of a large buffer.
    this.#lastBatch = isKept ? { offset, count, bytes: new Uint8Array(bytes) } : undefined;
    this.noteWrite();
    this.newRecords.notify();
    return offset;
  }

  /** See {@link BucketStorage.confirm}. */
  async confirm(): Promise<void> {
    await this.use((storage) => storage.confirm?.());
  }

  /** See {@link BucketStorage.takeRequests}. It ends when the log is closed. */
  takeRequests(handler: RequestHandler): void {
    const requests = this.ended.aborted ? undefined : this.#storage.takeRequests?.(handler);
    if (requests) this.ended.addEventListener("abort", () => requests[Symbol.dispose]());
  }

  /** Makes everything durable that was appended before. */
  flush(): void | Promise<void> {
    return this.use(() => this.#flush());
  }

  /**
   * Waits for the disk as {@link BucketLog.use} does, for a caller that has read outside of it.
   * Returns `undefined` if there is nothing to wait for.
   */
  synced(durability: Durability | undefined = this.#durability): Promise<void> | undefined {
    // A storage that does not tell has made each write durable itself, unless it was opened with
    // "flush".
    const needsFlush = this.#storage.needsFlush ?? this.#durability === "flush";
    const nextCall = this.#nextCall;
    this.#nextCall = "unknown";
    return durability === "always" && needsFlush ? this.#sync?.wait(nextCall) : undefined;
  }

  /** Lets the next flush wait a moment for another call; see {@link SharedSync.wait}. */
  expectCall(): void {
    this.#nextCall = "expected";
  }

  /** Stores a number under the name of a group, or of metadata; see `BucketStorage.commit`. */
  async commit(group: string, offset: number): Promise<void> {
    await this.use(() => this.#storage.commit(group, offset));
    this.noteWrite();
    this.noteCommit(group, offset);
  }

  /**
   * Notes a successful write, so that the node no longer reports the queue's storage as failing.
   */
  noteWrite(): void {
    this.#report?.written();
  }

  /** Announces a commit that was made within {@link BucketLog.use}, or by an earlier owner. */
  noteCommit(group: string, offset: number): void {
    if (!this.canDelete) this.#seenCommits.set(group, offset);
    this.newCommits.notify();
  }

  /**
   * Returns the optional part of the storage that lists commits and deletes data.
   *
   * @throws {PulsingRuntimeError} kind `"unsupported"`: the storage has no such part.
   */
  upkeep(verb: string): StorageUpkeep {
    if (this.#storage.upkeep !== undefined) return this.#storage.upkeep;
    throw storageError(verb, this.#name, NO_UPKEEP);
  }

  /**
   * Deletes the bucket, if a condition still holds when all earlier calls have ended. From then on
   * the log refuses calls, even if the deletion has failed halfway.
   */
  async destroyIf(isFree: () => boolean): Promise<boolean> {
    return await this.use(async () => {
      await this.#sync?.runPlanned();
      if (!isFree()) return false;
      try {
        await this.state.destroy();
        await this.upkeep("remove").destroy();
        return true;
      } finally {
        this.abandon();
      }
    });
  }

  /** Refuses all further calls, so that the bucket is opened again from what is stored. */
  abandon(): void {
    this.#isTakenOver = true;
    this.#refuse(this.#nodeId);
  }

  /** The number that was last stored under a name, 0 if none was. */
  committed(group: string): number | Promise<number> {
    return this.use(() => this.#storage.committed(group));
  }

  /** Opens the files if they are closed, and so notices what another process has done to them. */
  async openFiles(): Promise<void> {
    await this.use(() => {});
  }

  /** Closes the files after all running calls, if the log is still unused then. */
  async closeFiles(): Promise<void> {
    await this.use(async (storage) => {
      await storage.flush();
      if (!this.isUnused) return;
      this.#user?.beforeFilesClose();
      this.files?.close();
    });
  }

  /** Closes the log after all running calls. Later calls fail with `"not-owner"`. */
  async close(): Promise<void> {
    this.#ended.abort();
    await this.#mutex.run(async () => {
      this.#refuse(this.#nodeId);
      this.#openFiles?.noteClosed(this);
      await this.#sync?.runPlanned();
      await this.state.closeStorages();
    });
  }

  /**
   * Hands records in memory over to another node, one part per call.
   *
   * With the last part the log stops taking calls, including those that are already waiting: every
   * record that was confirmed to a writer must be in the parts.
   *
   * @param from The offset up to which the other node has the records.
   */
  async handOver(storage: VolatileStorage, to: NodeId, from: number): Promise<LogPart> {
    return await this.#mutex.run(async () => {
      this.#handedOver = from;
      const start = Math.max(from, storage.start);
      const batches = await storage.read(start, this.#fitting(PART_LIMITS));
      const last = batches.at(-1);
      const isLast = last === undefined || last.offset + last.count === storage.end;
      if (isLast) this.#refuse(to);
      // If the rest never arrives, new records get its offsets, and must not count as committed.
      const end = isLast ? Infinity : last.offset + last.count;
      const groups = new Map(storage.groups);
      // `committedOffsets` leaves out the metadata, which is passed on as it is.
      for (const [group, done] of committedOffsets(groups)) groups.set(group, Math.min(done, end));
      return { start, batches, groups: [...groups] };
    });
  }

  /**
   * Takes calls again after a handover whose receiver is gone or has failed. Only for a volatile
   * log.
   */
  resume(): void {
    this.#refusal = undefined;
    this.#handedOver = 0; // what that node had received is only here
  }

  /** Appends a batch of the former owner, which this log continues. */
  async adopt(batch: StoredBatch): Promise<void> {
    await this.use(() => this.#adopt(batch));
  }

  /**
   * Appends the batches of another node's log that this one does not have.
   *
   * Two nodes on different sides of a partition may both have opened a bucket in memory. Both may
   * have the same older batches, and several nodes may hand them over at once: so comparing and
   * appending is one call to the storage.
   *
   * A header identifies its batch in every log: it has the writer's id and the batch's serial.
   *
   * @param known Belongs to this log. With the same object for the next parts, only what is new in
   * the log is searched.
   * @param onAdopt Called right before a batch is appended.
   */
  async adoptMissing(
    batches: readonly StoredBatch[],
    known: KnownBatches,
    onAdopt?: (batch: StoredBatch, offset: number) => void,
  ): Promise<void> {
    if (batches.length === 0) return;
    await this.use(async () => {
      for await (const { bytes } of batchesOf(this.#storage, known.end)) {
        known.headers.add(headerOf(bytes));
      }
      for (const batch of batches) {
        const header = headerOf(batch.bytes);
        if (known.headers.has(header)) continue;
        known.headers.add(header);
        onAdopt?.(batch, this.end);
        this.#adopt(batch);
      }
      known.end = this.end;
    });
  }

  /**
   * Calls the storage once all earlier calls have ended. Detects a takeover by another node.
   *
   * If no call is running, `work` runs at once, and this may return or throw without a promise. The
   * lock is not reentrant, so `work` must not call `use`.
   *
   * @param durability With "always", the result waits until all writes so far are durable. The
   * default is that of the opening.
   */
  use<R>(
    work: (storage: BucketStorage) => R | Promise<R>,
    durability?: Durability,
  ): R | Promise<R> {
    const result = this.#inTurn(work);
    if (this.#sync === undefined) return result;
    const whenSynced = (value: R) => this.synced(durability)?.then(() => value) ?? value;
    return result instanceof Promise ? result.then(whenSynced) : whenSynced(result);
  }

  #inTurn<R>(work: (storage: BucketStorage) => R | Promise<R>): R | Promise<R> {
    const run = () => {
      this.#openFiles?.noteUse(this);
      return work(this.#storage);
    };
    return this.#mutex.run(() => {
      if (this.#refusal !== undefined) throw this.#refusal;
      try {
        const result = this.areFilesClosed ? this.#reopen().then(run) : run();
        return result instanceof Promise ? result.catch((error) => this.#failed(error)) : result;
      } catch (error) {
        return this.#failed(error);
      }
    });
  }

  async #flush(): Promise<void> {
    await this.state.flush();
    await this.#storage.flush();
  }

  /**
   * Flushes for the calls that wait. They have written already, so "not-owner", which promises that
   * a call has had no effect, becomes "call-interrupted".
   */
  async #flushShared(): Promise<void> {
    try {
      await this.#flush();
    } catch (error) {
      this.#report?.failed(error);
      if (!isPulsingError(error, "not-owner")) throw error;
      this.#isTakenOver = true;
      const state = "it must be opened again";
      throw storageError("sync", this.#name, { kind: "call-interrupted", retryable: true, state });
    }
  }

  async #reopen(): Promise<void> {
    await this.#openFiles?.makeRoom();
    await this.files?.open();
  }

  /** Refuses all further calls. Those that wait are woken, to look for the bucket elsewhere. */
  #refuse(nodeId: NodeId): void {
    this.#refusal = notOwner(this.#name, nodeId);
    this.newRecords.notify();
    this.newCommits.notify();
  }

  #failed(error: unknown): never {
    if (isPulsingError(error, "not-owner")) this.#isTakenOver = true;
    this.#report?.failed(error);
    throw error;
  }

  #add(bytes: Uint8Array, count: number): number | Promise<number> {
    const offset = this.#storage.end;
    const batch = { count, bytes };
    const added = this.#storage.append(batch);
    if (added instanceof Promise) return added.then(() => this.noteAppend(offset, batch));
    return this.noteAppend(offset, batch);
  }

  #adopt(batch: StoredBatch): void {
    this.volatile?.adopt(batch);
    this.newRecords.notify();
  }

  #fitting({ records, bytes }: ReadLimits): ReadLimits {
    return { records, bytes: Math.min(bytes, this.#partBytes) };
  }
}

/** Whether a storage loses its records when its node ends. */
export function isVolatile(storage: BucketStorage): storage is VolatileStorage {
  return "startAt" in storage;
}

/**
 * Lets calls share their wait for the disk: a group commit.
 *
 * A call writes without waiting, and frees the lock for the next one. Its answer is held back until
 * a later flush, which covers all calls of that turn of the event loop, and those that came during
 * the flush before. A flush can also wait a moment for a call that is expected, so that a job and
 * its lease share it.
 *
 * This is the only sharing of syncs for a bucket. A flush holds the lock, so the storage never sees
 * two at once.
 */
export class SharedSync {
  readonly #clock: Clock;
  readonly #mutex: Mutex;
  readonly #flush: () => void | Promise<void>;
  #planned: PromiseWithResolvers<void> | undefined = undefined;
  /** How many flushes in a row have had one call each. */
  #lone = 0;
  /** Nothing waits for a later turn on a clock that stands still, such as a simulated one. */
  #isClockRunning = false;
  #lastFlushMs = 0;
  /** Set while the planned flush waits for an expected call. */
  #patience: Timer | undefined = undefined;
  readonly #run = (): void => {
    void this.#mutex.run(() => this.runPlanned());
  };

  /** @param mutex Lets one call at a time reach the storage. */
  constructor(clock: Clock, mutex: Mutex, flush: () => void | Promise<void>) {
    this.#clock = clock;
    this.#mutex = mutex;
    this.#flush = flush;
  }

  /**
   * Resolves when all that was written so far is durable. Rejects if its flush fails.
   *
   * @param nextCall If one is `"expected"`, the flush waits at least for the end of the turn. By
   * then a caller on this node has come, and the message that prompts one on another node has left.
   */
  wait(nextCall: NextCall): Promise<void> {
    if (this.#planned !== undefined) {
      // The expected call has come, so the flush need not wait any longer.
      if (this.#patience !== undefined) queueMicrotask(this.#run);
      this.#lone = 0;
      return this.#planned.promise;
    }
    this.#planned = Promise.withResolvers();
    const isExpecting = nextCall === "expected";
    const isDeferred = this.#isClockRunning && (isExpecting || this.#lone % PROBED_EVERY === 0);
    if (!isDeferred) queueMicrotask(this.#run);
    else if (!isExpecting || this.#lastFlushMs < EXPECTED_MS) this.#clock.defer(this.#run);
    else this.#patience = this.#clock.setTimer(this.#run, EXPECTED_MS);
    this.#lone++;
    return this.#planned.promise;
  }

  /** Runs the planned flush now, if there is one. Call it within the mutex. It never rejects. */
  async runPlanned(): Promise<void> {
    const planned = this.#planned;
    if (planned === undefined) return;
    this.#planned = undefined;
    this.#patience?.cancel();
    this.#patience = undefined;
    try {
      const beganAt = this.#clock.now();
      const flushed = this.#flush();
      this.#isClockRunning = this.#clock.now() > beganAt;
      await flushed;
      this.#lastFlushMs = this.#clock.now() - beganAt;
      planned.resolve();
    } catch (error) {
      planned.reject(error);
    }
  }
}
