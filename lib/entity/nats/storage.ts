/** The backend `"nats"`. The revision of a record is its sequence number in the bucket's stream. */

import type { StoredMsg } from "@nats-io/jetstream";
import { headers as emptyHeaders } from "@nats-io/transport-node";
import { isPulsingError, PulsingRuntimeError } from "../../errors.ts";
import { NatsClient } from "../../nats/client.ts";
import { type NatsFailure, natsFailure } from "../../nats/failure.ts";
import { natsOptions } from "../../nats/options.ts";
import { publishAfter } from "../../nats/conditional_publish.ts";
import { sleep } from "../../world/clock.ts";
import { randomId } from "../../world/random.ts";
import { dueAmong } from "../memory_storage.ts";
import type {
  DueEntity,
  EntityBackend,
  EntityOpening,
  EntityRecord,
  EntityStorage,
  StoredEntity,
} from "../storage.ts";
import { Bucket, DUE_HEADER } from "./bucket.ts";
import { TimerIndex } from "./timer_index.ts";

/** Identifies a write, so that its repetition can recognize it. */
const WRITE_HEADER = "Pulsing-Write";
/** Keys whose highest revision is remembered. */
const MAX_KNOWN = 16_384;
/** How often, and at which distance, a server is asked again that is behind a known revision. */
const [LAG_TRIES, LAG_PAUSE_MS] = [50, 100];

/** Connects, and creates the bucket of the class if there is none. */
export const openNatsStorage: EntityBackend = async (opening) => {
  const options = natsOptions(opening.backendOptions);
  const bucket = new Bucket(options.prefix, opening.name);
  let client: NatsClient | undefined;
  try {
    client = await NatsClient.connect(options, opening.clock, opening);
    await bucket.ensure(client);
    return new NatsStorage(opening, client, bucket);
  } catch (error) {
    await client?.close();
    throw explained("open", opening, natsFailure(options.address, error), error);
  }
};

class NatsStorage implements EntityStorage {
  readonly id: string;
  readonly #opening: EntityOpening;
  readonly #client: NatsClient;
  readonly #bucket: Bucket;
  readonly #timers: TimerIndex;
  readonly #known = new Map<string, number>();

  constructor(opening: EntityOpening, client: NatsClient, bucket: Bucket) {
    this.id = bucket.stream;
    this.#opening = opening;
    this.#client = client;
    this.#bucket = bucket;
    this.#timers = new TimerIndex(client, bucket);
  }

  async load(key: string): Promise<StoredEntity | undefined> {
    const last = await this.#last(key, this.#known.get(key) ?? 0);
    if (last === null) return undefined;
    return { revision: this.#remember(key, last.seq), bytes: last.data };
  }

  async store(key: string, record: EntityRecord, after: number): Promise<number | undefined> {
    const [headers, writeId] = [emptyHeaders(), randomId(this.#opening.random)];
    headers.set(WRITE_HEADER, writeId);
    if (record.dueAt !== undefined) headers.set(DUE_HEADER, `${record.dueAt}`);
    const message = { subject: this.#bucket.subjectOf(key), bytes: record.bytes, headers, after };
    let tries = 0;
    const revision = await this.#run("store", () => {
      tries++;
      return publishAfter(this.#client, message);
    });
    if (revision !== undefined) return this.#remember(key, revision);
    if (tries === 1) return undefined;
    const last = await this.#last(key, after + 1);
    if (last?.header.get(WRITE_HEADER) === writeId) return this.#remember(key, last.seq);
    throw this.#unsure("store", "another write followed one whose answer was lost");
  }

  async *due(until: number): AsyncGenerator<DueEntity> {
    await this.#run("load", () => this.#timers.update());
    yield* dueAmong(this.#timers.dueAt, until);
  }

  async count(): Promise<number> {
    const { streams } = this.#client.manager;
    const { state } = await this.#run("load", () => streams.info(this.#bucket.stream));
    return state.num_subjects ?? state.messages;
  }

  close(): Promise<void> {
    return this.#client.close();
  }

  /** The leader answers. Around an election, a server that takes itself for it may be behind. */
  async #last(key: string, least: number): Promise<StoredMsg | null> {
    const { streams } = this.#client.manager;
    const query = { last_by_subj: this.#bucket.subjectOf(key) };
    for (let tries = 0; tries < LAG_TRIES; tries++) {
      const last = await this.#run("load", () => streams.getMessage(this.#bucket.stream, query));
      if ((last?.seq ?? 0) >= least) return last;
      await sleep(this.#opening.clock, LAG_PAUSE_MS);
    }
    this.#known.delete(key); // it may have been purged on purpose
    throw this.#unsure("load", "the server has an older record than it has acknowledged");
  }

  #remember(key: string, revision: number): number {
    if (this.#known.size >= MAX_KNOWN) this.#known.clear();
    if (revision > (this.#known.get(key) ?? 0)) this.#known.set(key, revision);
    return revision;
  }

  async #run<R>(verb: string, work: () => Promise<R>): Promise<R> {
    try {
      return await this.#client.run(work);
    } catch (error) {
      throw explained(verb, this.#opening, this.#client.failure(error), error);
    }
  }

  #unsure(verb: string, state: string): Error {
    const { address } = this.#client.options;
    return explained(verb, this.#opening, {
      kind: "storage-failed",
      retryable: true,
      state,
      address,
    });
  }
}

function explained(
  verb: string,
  { name }: EntityOpening,
  { state, ...failure }: NatsFailure,
  cause?: unknown,
): Error {
  if (isPulsingError(cause)) return cause;
  const message = `Cannot ${verb} the state of "${name}": ${state}`;
  return new PulsingRuntimeError(message, {
    ...failure,
    cause,
  });
}
