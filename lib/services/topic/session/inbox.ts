/**
 * The messages of a topic that have arrived on a reader's node, and wait for that reader. The inbox
 * passes them on one after the other, and tracks the reader's progress for the broker.
 *
 * It needs no bound of its own: the broker sends a reader no more than its capacity. The session
 * calls `run` whenever `hasWork` is set.
 */

import type { BrokerBatch, EvictionCause } from "../broker_protocol.ts";
import type { TimeSlice } from "../../../base/platform/time_slice.ts";
import { readRecord, readRecords, splitRecords } from "../../hosting/batch_format.ts";

/** The reader that handles the messages. */
export interface InboxOwner {
  readonly readerId: string;
  readonly capacity: number;
  /** Handles a message. Returns whether that failed, and never throws or rejects. */
  handle(message: unknown): boolean | Promise<boolean>;
  /** Called with the number of messages that it had no room for, or that cannot be decoded. */
  missedMessages(count: number): void;
  /** Called with the number of messages that still waited for it when its node ended. */
  droppedMessages(count: number): void;
  /** Called when it gets no more messages: after an eviction, or when the node ends. */
  ended(cause: EvictionCause | undefined): void;
}

/**
 * How many failed messages are remembered. After a broker is lost, publishers send their recent
 * messages again. The reader does not handle those twice, but must report the same result.
 */
const MAX_REMEMBERED_FAILURES = 64;

/**
 * After how many messages of a batch the broker is told of the reader's progress.
 *
 * While all readers are full, publishers wait for at most one second, and then the readers miss the
 * messages. So the broker must learn in time that there is room again. A report after each message
 * would cost async callbacks a quarter of their rate.
 */
const REPORTED_MESSAGES = 8;

/**
 * The most messages between two readings of the clock, which cost more than a quick callback. The
 * distance begins at one, and doubles while the time slice is not used up.
 */
const MAX_UNTIMED_MESSAGES = 8;

/** Stands for a message that cannot be decoded. */
const DAMAGED = Symbol("damaged");

/** Passes messages to a reader, one after the other. */
export class Inbox {
  /** Identifies the reader. Several readers may have the same `readerId`. */
  readonly key: string;
  readonly owner: InboxOwner;
  /** When the reader was started, on the clock of its node. */
  readonly #startedAt: number;
  readonly #batches: ArrivedBatch[] = [];
  readonly #failures = new Set<string>();
  /** The position of the message that is being handled. */
  #at: { broker: string; position: number } | undefined = undefined;
  /** The messages that follow it in its batch. */
  #leftOfBatch = 0;
  /** The last broker that has confirmed the reader. */
  #broker: string | undefined = undefined;
  #begin: number | undefined = undefined;
  #failed: number[] = [];
  #isStopped = false;
  /** Resolves when no message is being handled. */
  #idle: Promise<void> = Promise.resolve();
  /**
   * Why and from which position on the broker has evicted the reader. It still handles the messages
   * before that.
   */
  #eviction: { readonly cause: EvictionCause; readonly at: number } | undefined = undefined;

  constructor(key: string, owner: InboxOwner, startedAt: number) {
    this.key = key;
    this.owner = owner;
    this.#startedAt = startedAt;
  }

  /** Whether there is something to do, and nothing running that does it. */
  get hasWork(): boolean {
    return this.#at === undefined && (this.#batches.length > 0 || this.isEvicted);
  }

  /** Whether a message is being handled. */
  get isRunning(): boolean {
    return this.#at !== undefined;
  }

  /** Whether the broker has evicted the reader. */
  get isEvicted(): boolean {
    return this.#eviction !== undefined;
  }

  /**
   * The position up to which the reader has handled everything.
   *
   * @param broker The broker to which the position belongs.
   * @param received The position up to which the session has received messages from that broker.
   * @param attached The position at which the session began with that broker.
   */
  handled(broker: string, received: number, attached: number): number {
    const [next] = this.#batches;
    const at = this.#at ?? (next && { broker: next.broker, position: next.at });
    if (at === undefined) return received;
    // A reader that is still at a former broker's messages has handled none of this one's.
    return at.broker === broker ? at.position : attached;
  }

  /**
   * Whether the reader gets a batch.
   *
   * It gets those between its start and its eviction, except for those of a writer with the same id
   * as the reader.
   */
  isFor({ at, writerId }: BrokerBatch): boolean {
    return at >= (this.#begin ?? Infinity) && at < (this.#eviction?.at ?? Infinity) &&
      writerId !== this.owner.readerId;
  }

  /** The position from which on the reader gets messages; `undefined` until a broker says it. */
  get begin(): number | undefined {
    return this.#begin;
  }

  /**
   * Sets {@link Inbox.begin}: at the start, and anew for each other broker. A former broker is told
   * of no more failures. Their publishers send the messages again, and get the result then.
   */
  beginAt(broker: string | undefined, position: number): void {
    this.#broker = broker;
    this.#begin = position;
    this.#failed = [];
  }

  /** The positions of the failures that the present broker has not been told of. */
  get failed(): readonly number[] {
    return this.#failed;
  }

  /** Forgets the failures that were reported. */
  forgetFailures(positions: readonly number[]): void {
    this.#failed = this.#failed.filter((at) => !positions.includes(at));
  }

  put(batch: ArrivedBatch): void {
    if (!this.#isStopped) this.#batches.push(batch);
  }

  /** Notes an eviction. The reader is told after it has handled the messages that it has. */
  evict(cause: EvictionCause, at: number): void {
    this.#eviction ??= { cause, at };
  }

  /** Stops the reader, since the node ends. Resolves when the current message is handled. */
  end(): Promise<void> {
    const waiting = this.#batches.filter(({ isRepeated }) => !isRepeated);
    const dropped = waiting.reduce((sum, { count }) => sum + count, this.#leftOfBatch);
    if (dropped > 0 && !this.#isStopped) this.owner.droppedMessages(dropped);
    const stopped = this.stop();
    this.owner.ended(undefined);
    return stopped;
  }

  /**
   * Stops handling messages, for good. It may be called from within a message's callback. Resolves
   * when the current message is handled. `#at` stays set, so that `handled` never counts the
   * messages that are dropped here.
   */
  stop(): Promise<void> {
    this.#isStopped = true;
    const [next] = this.#batches;
    if (next !== undefined) this.#at ??= { broker: next.broker, position: next.at };
    this.#batches.length = 0;
    return this.#idle;
  }

  /**
   * Handles all messages.
   *
   * @param onProgress Called after each message whose publisher waits, after every few others, and
   * at the end.
   * @param slice Lets a backlog make way for timers and I/O.
   */
  run(onProgress: () => void, slice?: TimeSlice): Promise<void> {
    this.#idle = this.#run(onProgress, slice);
    return this.#idle;
  }

  async #run(onProgress: () => void, slice: TimeSlice | undefined): Promise<void> {
    for (let batch = this.#batches.shift(); batch !== undefined; batch = this.#batches.shift()) {
      const at = { broker: batch.broker, position: batch.at };
      this.#at = at;
      let timedAt = 0;
      let distance = 1;
      for (let index = 0; index < batch.count && !this.#isStopped; index++) {
        this.#leftOfBatch = batch.isRepeated ? 0 : batch.count - index - 1;
        const handled = this.#handle(batch, index);
        const isFailed = typeof handled === "boolean" ? handled : await handled;
        if (isFailed) this.#fail(batch, index);
        at.position = batch.at + index + 1;
        if (batch.isAwaited(index) || index % REPORTED_MESSAGES === 0) onProgress();
        if (index < timedAt) continue;
        const hasMore = index + 1 < batch.count || this.#batches.length > 0;
        const pause = hasMore ? slice?.pause() : undefined;
        if (pause !== undefined) await pause;
        timedAt = index + (pause === undefined ? distance : 1);
        distance = pause === undefined ? Math.min(2 * distance, MAX_UNTIMED_MESSAGES) : 1;
      }
      onProgress(); // there is room again, even if more batches wait
    }
    if (!this.#isStopped) this.#at = undefined; // else later messages are not handled
    // The session removes an evicted inbox when this run has ended.
    if (this.#eviction !== undefined && !this.#isStopped) this.owner.ended(this.#eviction.cause);
    onProgress();
  }

  /** Returns whether a message has failed. A repeated one has the result of the first time. */
  #handle(batch: ArrivedBatch, index: number): boolean | Promise<boolean> {
    if (batch.isRepeated) return this.#failures.has(batch.idOf(index));
    // A message that is sent again may be older than the reader. It gets that one only if the
    // publisher still waits for readers.
    if (batch.publishedBy < this.#startedAt && !batch.isAwaited(index)) return false;
    const message = batch.take(index);
    if (message !== DAMAGED) return this.owner.handle(message);
    this.owner.missedMessages(1);
    return true;
  }

  #fail(batch: ArrivedBatch, index: number): void {
    if (!batch.isAwaited(index)) return;
    if (batch.broker === this.#broker) this.#failed.push(batch.at + index);
    this.#failures.add(batch.idOf(index));
    if (this.#failures.size <= MAX_REMEMBERED_FAILURES) return;
    const [oldest] = this.#failures;
    if (oldest !== undefined) this.#failures.delete(oldest);
  }
}

/**
 * A received batch, for all readers of the node. A message that cannot be decoded is marked as
 * damaged, and does not affect the others.
 */
export class ArrivedBatch {
  /** The id of the broker that sent it, to which its position belongs. */
  readonly broker: string;
  /** The position of the batch. */
  readonly at: number;
  readonly count: number;
  /**
   * Whether this node had the messages already. That happens when a broker is lost, and publishers
   * send their recent messages again to the next one. Readers do not get them a second time.
   */
  readonly isRepeated: boolean;
  /**
   * If the batch was sent again, a time on this node's clock by which it had been published.
   * Otherwise infinite: its position alone decides which readers get it.
   */
  readonly publishedBy: number;
  /** The error, if at least one message cannot be decoded. */
  readonly damage: unknown = undefined;
  readonly #batch: BrokerBatch;
  readonly #awaited: ReadonlySet<number> | undefined;
  /** The decoded messages, for whichever reader comes first; empty if the batch is repeated. */
  readonly #messages: readonly unknown[] = [];
  /** No reader has taken a message from this index on. */
  #untaken = 0;
  /** The bytes of each message, once a second reader needs them. */
  #records: readonly Uint8Array[] | undefined = undefined;

  /**
   * @throws {PulsingRuntimeError} kind `"not-decodable"`: the bytes cannot be split into messages.
   */
  constructor(broker: string, batch: BrokerBatch, isRepeated: boolean, now: number) {
    this.broker = broker;
    this.at = batch.at;
    this.count = batch.count;
    this.isRepeated = isRepeated;
    this.publishedBy = batch.ageMs === undefined ? Infinity : now - batch.ageMs;
    try {
      if (!isRepeated) this.#messages = readRecords(batch.bytes, 0, 0);
    } catch (error) {
      this.damage = error;
      this.#messages = splitRecords(batch.bytes).map(readOrDamaged);
    }
    this.#batch = batch;
    this.#awaited = batch.awaited && new Set(batch.awaited.map(([index]) => index));
  }

  /** Whether the publisher of a message waits for readers. */
  isAwaited(index: number): boolean {
    return this.#awaited?.has(index) ?? false;
  }

  /** Returns a message that no other reader has, so that each may change it; or `DAMAGED`. */
  take(index: number): unknown {
    const message = this.#messages[index];
    const isFirst = index >= this.#untaken;
    if (isFirst) this.#untaken = index + 1;
    if (isFirst || typeof message !== "object") return message;
    this.#records ??= splitRecords(this.#batch.bytes);
    return readOrDamaged(this.#records[index] as Uint8Array); // one for each message
  }

  /**
   * Identifies a message, whichever broker sends it: by its publisher's session and its number
   * there.
   */
  idOf(index: number): string {
    return `${this.#batch.from} ${this.#batch.seq + index}`;
  }
}

function readOrDamaged(bytes: Uint8Array): unknown {
  try {
    return readRecord(bytes, 0, bytes.length);
  } catch {
    return DAMAGED;
  }
}
