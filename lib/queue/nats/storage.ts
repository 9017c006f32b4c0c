/**
 * The backend "nats": buckets on a NATS server with JetStream, for several machines.
 *
 * ```text
 * queue    one stream for its records, and one for the commits of its groups
 * bucket   one subject in each of the two streams
 * batch    one message
 * ```
 *
 * For how a bucket moves to another node, see `claim.ts`.
 *
 * The option `durability` makes no difference. When `append` resolves, the server has the batch in
 * its files. It writes them to the disk within two minutes, or as its `sync_interval` says. With
 * `replicas: 3` at least two of three servers have the batch.
 *
 * @module
 */

import { isPulsingError } from "../../errors.ts";
import { endOf, type Entry, sequenceOf } from "./message_header.ts";
import { type ClaimedSubjects, claimSubjects } from "./claim.ts";
import { encodeCommits } from "./commits.ts";
import { natsOptions } from "./options.ts";
import { type Message, NatsServer } from "./server.ts";
import type { NatsSubject, Outcome } from "./subject.ts";
import { natsFailure } from "./errors.ts";
import type {
  Backend,
  BucketOpening,
  BucketStorage,
  ReadLimits,
  RecordBatch,
  StoredBatch,
} from "../storage.ts";
import { NOT_OWNER, storageError, type StorageFailure } from "../storage_error.ts";

/** How many positions at which reads ended are remembered. */
const MAX_PLACES = 1_024;

const ALREADY_STORED: StorageFailure = {
  kind: "storage-failed",
  retryable: true,
  state: "one before it, whose answer was lost, has been stored since, put it again",
};

/**
 * Opens a bucket on a NATS server, and creates the streams of its queue if there are none.
 *
 * The `backendOptions`, with their defaults:
 *
 * - `servers` (`"127.0.0.1:4222"`): one `"host:port"` or several.
 * - `user` and `pass`, `token`, `tls`: as the NATS client takes them.
 * - `prefix` (`"pulsing"`): begins all names on the server. Clusters that share a server need
 *   different ones.
 * - `replicas` (1): used when a stream is created.
 * - `maxBytes` (unlimited): the size of all records of a queue. A full queue refuses batches. Used
 *   when a stream is created.
 *
 * When the server cannot be reached, calls wait for five seconds and then fail with a retryable
 * error.
 *
 * @throws {PulsingRuntimeError} kind `"storage-in-use"`: another connection has the bucket open,
 * and its node may be alive; `"storage-failed"`: the server does not answer, or refuses.
 */
export const openNatsBucket: Backend = async (opening) => {
  const options = natsOptions(opening.backendOptions);
  let server: NatsServer | undefined;
  try {
    server = await NatsServer.connect(options.connection);
    return new NatsStorage(opening, options.address, await claimSubjects(server, opening, options));
  } catch (error) {
    await server?.close(opening.clock);
    throw explained("open", opening, options.address, error);
  }
};

/** One bucket on a NATS server. */
class NatsStorage implements BucketStorage {
  readonly #opening: BucketOpening;
  readonly #address: string;
  readonly #server: NatsServer;
  readonly #log: NatsSubject;
  readonly #groups: NatsSubject;
  /** The sequence number at which to continue, for offsets at which a read has ended. */
  readonly #places = new Map<number, number>();
  #committed: ReadonlyMap<string, number>;
  #isClosed = false;

  constructor(opening: BucketOpening, address: string, claimed: ClaimedSubjects) {
    this.#opening = opening;
    this.#address = address;
    this.#server = claimed.server;
    this.#log = claimed.log;
    this.#groups = claimed.groups;
    this.#committed = claimed.committed;
  }

  get end(): number {
    return endOf(this.#log.last);
  }

  append({ count, bytes }: RecordBatch): Promise<void> {
    return this.#try("append to", async () => {
      const outcome = await this.#log.publish(this.end, count, bytes);
      if (outcome === "late") throw storageError("append to", this.#opening, ALREADY_STORED);
      this.#expectOwned("append to", outcome);
    });
  }

  read(offset: number, limits: ReadLimits): Promise<readonly StoredBatch[]> {
    return this.#try(`read offset ${offset} of`, async () => {
      const found: StoredBatch[] = [];
      let records = 0;
      let length = 0;
      for await (const { entry, bytes } of this.#messages(offset)) {
        records += endOf(entry) - Math.max(offset, entry.offset);
        length += bytes.length;
        if (found.length > 0 && (records > limits.records || length > limits.bytes)) break;
        found.push({ offset: entry.offset, count: entry.count, bytes });
        this.#remember(entry);
      }
      return found;
    });
  }

  /** Does nothing: a batch is on the server as soon as `append` resolves. */
  flush(): void {}

  commit(group: string, offset: number): Promise<void> {
    return this.#try("commit to", async () => {
      const committed = new Map(this.#committed).set(group, offset);
      const bytes = encodeCommits(committed);
      let outcome = await this.#groups.publish(0, 0, bytes);
      if (outcome === "late") outcome = await this.#groups.publish(0, 0, bytes);
      this.#expectOwned("commit to", outcome);
      this.#committed = committed;
    });
  }

  committed(group: string): number {
    return this.#committed.get(group) ?? 0;
  }

  async close(): Promise<void> {
    if (this.#isClosed) return;
    this.#isClosed = true;
    await this.#server.close(this.#opening.clock);
  }

  /** The messages with records, beginning with the one that contains an offset. */
  async *#messages(offset: number): AsyncGenerator<Message, void> {
    if (offset >= this.end) return;
    const { sequence: last } = this.#log.last;
    const next = async (sequence: number) => (await this.#log.next(sequence))?.entry;
    let sequence = this.#places.get(offset) ?? await sequenceOf(offset, last, next);
    while (sequence <= last) {
      const message = await this.#log.next(sequence);
      if (message === undefined) return;
      if (message.entry.count > 0) yield message;
      sequence = message.entry.sequence + 1;
    }
  }

  #remember(entry: Entry): void {
    this.#places.set(endOf(entry), entry.sequence + 1);
    if (this.#places.size <= MAX_PLACES) return;
    for (const oldest of this.#places.keys()) return void this.#places.delete(oldest);
  }

  #expectOwned(verb: string, outcome: Outcome): void {
    if (outcome === "overtaken") throw storageError(verb, this.#opening, NOT_OWNER);
  }

  async #try<T>(verb: string, work: () => Promise<T>): Promise<T> {
    try {
      return await work();
    } catch (error) {
      throw explained(verb, this.#opening, this.#address, error);
    }
  }
}

function explained(verb: string, opening: BucketOpening, address: string, error: unknown): Error {
  if (isPulsingError(error)) return error;
  return storageError(verb, opening, natsFailure(address, error), error);
}
