/**
 * Writes to one bucket: collects records to batches, and sends one batch after the other.
 *
 * @module
 */

import type { Clock } from "../../world/clock.ts";
import { PulsingRuntimeError } from "../../errors.ts";
import { MAX_WAITING_PUT_BYTES } from "../../fixed_limits.ts";
import { runInBackground } from "../../system/services/background_work.ts";
import { RecordWriter } from "../../system/services/encoded_records.ts";
import { HEADER_BYTES, writeHeader } from "../batch_header.ts";
import type { BucketClient, FoundBucket } from "./bucket_client.ts";

/** The size from which on a batch takes no more records. */
const BATCH_BYTES = 1_048_576;

/** The share of its timeout that a batch may wait in a full bucket. The rest is for the answer. */
const WAIT_SHARE = 0.9;

/** How a {@link BucketWriter} writes. */
export interface BucketWriterOptions {
  /** Identifies the batches of this writer, see `batch_header.ts`. */
  readonly writerId: string;
  /** The maximum number of records in a batch, unless one `put` has more. */
  readonly batchSize: number;
  /** The largest message that the links of this node take, in bytes. */
  readonly maxMessageBytes: number;
  /** When records must be durable, even if the bucket was opened with another durability. */
  readonly durability: "flush" | "always";
  readonly clock: Clock;
}

/** Records that travel together. */
interface Batch {
  readonly bytes: Uint8Array;
  readonly count: number;
  /** When the last caller that waits for the batch gives up. */
  readonly deadline: number;
  readonly puts: readonly PendingPut[];
}

/** The records of one `put`. */
interface PendingPut {
  /** The index of its first record in the batch. */
  readonly index: number;
  readonly resolve: (offset: number) => void;
  readonly reject: (error: unknown) => void;
}

/** Writes records to one bucket, in their order. */
export class BucketWriter {
  readonly #client: BucketClient;
  readonly #options: BucketWriterOptions;
  readonly #batchBytes: number;
  /** The size limit of one `put`. It is stored whole, in one batch. */
  readonly #putBytes: number;
  readonly #records = new RecordWriter(HEADER_BYTES);
  #puts: PendingPut[] = [];
  /** How many records were added to the open batch, and how many of them belong to a `put`. */
  #added = 0;
  #count = 0;
  /** The size of the records that belong to a `put`. */
  #length = 0;
  #deadline = 0;
  #sealed: Batch[] = [];
  /** The puts of the last batch that was closed, until it is stored or has failed. */
  #last: PendingPut[] | undefined = undefined;
  #waitingBytes = 0;
  #serial = 0;
  #sending: Promise<void> | undefined = undefined;
  /** The lowest offset at which the current batch can be, and the log for which that holds. */
  #earliest = 0;
  #logId: string | undefined = undefined;

  constructor(client: BucketClient, options: BucketWriterOptions) {
    this.#client = client;
    this.#options = options;
    this.#batchBytes = Math.min(BATCH_BYTES, options.maxMessageBytes / 4);
    this.#putBytes = options.maxMessageBytes / 2;
  }

  /** Waits until everything that was put before is stored or has failed. */
  async settled(): Promise<void> {
    if (this.#count > 0) this.#seal();
    const puts = this.#last;
    if (puts === undefined) return;
    await new Promise<unknown>((resolve) => puts.push({ index: 0, resolve, reject: resolve }));
  }

  /**
   * Encodes a record. The next {@link BucketWriter.put} sends it.
   *
   * @throws {PulsingRuntimeError} kind `"not-encodable"`; kind `"limit-exceeded"`: too many bytes
   * wait to be stored, or this `put` is larger than a link takes. That holds even if the bucket is
   * on this node, since it may move.
   */
  add(record: unknown): void {
    if (this.#waitingBytes + this.#records.length > MAX_WAITING_PUT_BYTES) throw this.#tooMany();
    const { mark } = this;
    this.#records.add(record);
    const length = this.#records.length - this.#length;
    if (length > this.#putBytes) {
      this.#records.rewind(mark);
      throw this.#tooLarge(length);
    }
    this.#added++;
  }

  /** The current position, for {@link BucketWriter.rewind}. */
  get mark(): number {
    return this.#records.length;
  }

  /** Removes the records that were added since a position, and not put. */
  rewind(mark: number): void {
    this.#records.rewind(mark);
    this.#added = this.#count;
  }

  /**
   * Sends the records that were added since the last call, all of them or none.
   *
   * @param timeoutMs How long to wait until they are stored, with everything that was put before.
   * @returns The offset of the first record.
   */
  put(timeoutMs: number): Promise<number> {
    const put = new Promise<number>((resolve, reject) => {
      this.#puts.push({ index: this.#count, resolve, reject });
    });
    this.#count = this.#added;
    this.#length = this.#records.length;
    const { clock, batchSize } = this.#options;
    this.#deadline = Math.max(this.#deadline, clock.now() + timeoutMs);
    if (this.#count >= batchSize || this.#records.length >= this.#batchBytes) this.#seal();
    // Sending begins in a later microtask: all records that are put until then travel together.
    this.#sending ??= runInBackground(() => this.#send());
    return put;
  }

  /** Closes the open batch. */
  #seal(): void {
    const bytes = this.#records.take();
    writeHeader(bytes, this.#options.writerId, this.#serial++);
    this.#waitingBytes += bytes.length;
    this.#sealed.push({
      bytes,
      count: this.#count,
      deadline: this.#deadline,
      puts: this.#puts,
    });
    this.#last = this.#puts;
    this.#puts = [];
    this.#added =
      this.#count =
      this.#length =
      this.#deadline =
        0;
  }

  async #send(): Promise<void> {
    while (this.#sealed.length > 0 || this.#count > 0) {
      if (this.#sealed.length === 0) this.#seal();
      const batches = this.#sealed;
      this.#sealed = [];
      for (const batch of batches) {
        await this.#store(batch);
        this.#waitingBytes -= batch.bytes.length;
      }
    }
    this.#sending = undefined;
  }

  async #store(batch: Batch): Promise<void> {
    const { count, puts } = batch;
    try {
      const offset = await this.#put(batch);
      this.#earliest = offset + count;
      for (const { index, resolve } of puts) resolve(offset + index);
    } catch (error) {
      for (const { reject } of puts) reject(error);
    }
    if (this.#last === puts) this.#last = undefined;
  }

  async #put({ bytes, count, deadline }: Batch): Promise<number> {
    const { clock, durability } = this.#options;
    const { bucketId, queue } = this.#client.name;
    const operation = `put into bucket ${bucketId} of queue "${queue}"`;
    const timeoutMs = Math.max(0, deadline - clock.now());
    let mustFlush = false;
    const offset = await this.#client.run({
      call: (bucket, mayBeDone) => {
        mustFlush = durability === "always" && bucket.definition.durability !== durability;
        const from = this.#earliestIn(bucket);
        const request = { bytes, count, patienceMs: timeoutMs * WAIT_SHARE };
        return bucket.actor.put(mayBeDone ? { ...request, from } : request);
      },
      operation,
      timeoutMs,
    });
    if (mustFlush) {
      await this.#client.run({ call: ({ actor }) => actor.flush(), operation, timeoutMs });
    }
    return offset;
  }

  /** The lowest offset at which the next batch can be. In another log than before that is 0. */
  #earliestIn({ logId, end }: FoundBucket): number {
    if (this.#logId === undefined) this.#earliest = end;
    else if (this.#logId !== logId) this.#earliest = 0;
    this.#logId = logId;
    return this.#earliest;
  }

  #tooLarge(length: number): PulsingRuntimeError {
    const { queue, bucketId } = this.#client.name;
    return new PulsingRuntimeError(
      `Cannot put ${length} bytes at once into bucket ${bucketId} of queue "${queue}": above ` +
        `${this.#putBytes}, half of "maxMessageBytes", put fewer records or smaller ones`,
      { kind: "limit-exceeded" },
    );
  }

  #tooMany(): PulsingRuntimeError {
    const { queue, bucketId } = this.#client.name;
    return new PulsingRuntimeError(
      `Cannot put into bucket ${bucketId} of queue "${queue}": ${this.#waitingBytes} bytes wait ` +
        "to be stored, await what was put before",
      { kind: "limit-exceeded", retryable: true },
    );
  }
}
