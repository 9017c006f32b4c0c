/**
 * Reads and writes the records of an entity class in its NATS key-value bucket. The revision of a
 * record is its sequence number in the bucket's stream.
 *
 * The last message of a key is either its record, or a _marker_ (a tombstone) that says that the
 * key is deleted. Each write names the message that it replaces, and is refused if that is no
 * longer the last one.
 *
 * @module
 */

import type { StoredMsg } from "@nats-io/jetstream";
import { type Random, randomId } from "../../../../base/platform/random.ts";
import type { EntityRecord } from "../entity_storage.ts";
import { type Backlog, NO_BACKLOG, pack, sizeOf, unpack } from "./backlog.ts";
import { DUE_HEADER, ITEMS_HEADER, OPERATION_HEADER, toToken } from "./bucket.ts";
import { BucketIndex, type Marker, markerOf } from "./bucket_index.ts";
import type { EntityStream } from "./entity_stream.ts";

/** Identifies a write, so that a retry can recognize it. */
const WRITE_HEADER = "Pulsing-Write";
/** The size of the cache of heads. */
const MAX_KNOWN_BYTES = 32 * 1_048_576;
/** The size of one cached head, apart from its key and its backlog. */
const KEY_BYTES = 512;

/**
 * The body of a marker. A node before 0.2.0 does not know markers, and this makes it ask for an
 * update.
 */
const MARKER_BYTES = pack(new Uint8Array(), NO_BACKLOG);

/** The last message of a key, without the bytes of its record. */
export interface Head {
  /** 0 for a marker, or if there is no message. */
  readonly revision: number;
  readonly marker?: Marker;
  /**
   * The id of its write. Unlike the revision, it is the same on replicas that have drifted.
   *
   * A record without a backlog has none, because nodes before 0.2.0 may race to replace that
   * record, and they identify it by its revision.
   */
  readonly writeId?: string | undefined;
  readonly size: number;
  /** The committed changes of the entity's lists and maps that may not be in their stream yet. */
  readonly backlog: Backlog;
}

/** The head of a key without a message. */
export const NO_HEAD: Head = { revision: 0, size: 0, backlog: NO_BACKLOG };

/** Reads and writes the messages of a bucket, and remembers the last one of each key. */
export class Records {
  readonly stream: EntityStream;
  readonly index: BucketIndex;
  readonly #random: Random;
  /** The oldest first. */
  readonly #known = new Map<string, Head>();
  #knownBytes = 0;

  constructor(stream: EntityStream, random: Random) {
    this.stream = stream;
    this.index = new BucketIndex(stream);
    this.#random = random;
  }

  subjectOf(key: string): string {
    return this.stream.plan.root + toToken(key);
  }

  /** @param least A revision of the key that is known to have existed. */
  async load(key: string, least: number = 0): Promise<{ head: Head; bytes?: Uint8Array }> {
    const last = await this.#last(key, least);
    if (last === null) return { head: NO_HEAD };
    const { data } = last;
    const marker = markerOf(last.seq, last.header);
    const writeId = last.header.get(WRITE_HEADER);
    if (marker !== undefined) return { head: this.remember(key, { ...NO_HEAD, marker, writeId }) };
    const { record, backlog } = unpack(data);
    const head = { revision: last.seq, size: data.length, backlog };
    const named = record === data ? head : { ...head, writeId };
    return { head: this.remember(key, named), bytes: record };
  }

  /** The current revision. A record that this node knows is not downloaded. */
  async revision(key: string, least: number = 0): Promise<number> {
    const known = this.#known.get(key)?.revision ?? 0;
    const mayBeCurrent = known > 0 && known >= least;
    if (mayBeCurrent && await this.stream.endsWith(this.subjectOf(key), known)) return known;
    return (await this.load(key, least)).head.revision;
  }

  /** Returns the cached head if it has this revision, and otherwise loads the current one. */
  async head(key: string, revision: number): Promise<Head> {
    const known = this.#known.get(key);
    if (known?.revision === revision) return known;
    return revision === 0 ? NO_HEAD : (await this.load(key, revision)).head;
  }

  /** Stores a record. Returns the new head; `undefined` if the key's head is no longer `old`. */
  async replace(
    key: string,
    old: Head,
    { bytes: record, dueAt }: EntityRecord,
    backlog?: Backlog,
  ): Promise<Head | undefined> {
    const bytes = backlog === undefined ? record : pack(record, backlog);
    const headers: Record<string, string> = dueAt === undefined ? {} : { [DUE_HEADER]: `${dueAt}` };
    const written = await this.#write(key, old, bytes, headers);
    if (written === undefined) return undefined;
    const head = { revision: written.revision, size: bytes.length, backlog: backlog ?? NO_BACKLOG };
    return this.remember(key, backlog ? { ...head, writeId: written.writeId } : head);
  }

  /**
   * Replaces the message `after` with a marker; `undefined` if that is no longer the last message.
   */
  async mark(key: string, after: number, itemsBefore: number): Promise<Marker | undefined> {
    const headers = { [OPERATION_HEADER]: "DEL", [ITEMS_HEADER]: `${itemsBefore}` };
    const old = { ...NO_HEAD, revision: after, size: Infinity };
    const written = await this.#write(key, old, MARKER_BYTES, headers);
    if (written === undefined) return undefined;
    const marker = { sequence: written.revision, itemsBefore };
    return this.remember(key, { ...NO_HEAD, marker, writeId: written.writeId }).marker;
  }

  /** The last head of a key that this node has seen. */
  known(key: string): Head | undefined {
    return this.#known.get(key);
  }

  /** Caches a head, unless a later one is cached. */
  remember(key: string, head: Head): Head {
    const known = this.#known.get(key);
    if (known !== undefined && sequenceOf(known) > sequenceOf(head)) return head;
    this.forget(key);
    this.#known.set(key, head);
    this.#knownBytes += costOf(key, head);
    if (this.#knownBytes <= MAX_KNOWN_BYTES) return head;
    for (const oldest of this.#known.keys()) {
      if (this.#knownBytes <= MAX_KNOWN_BYTES / 2) break;
      this.forget(oldest);
    }
    return head;
  }

  forget(key: string): void {
    const known = this.#known.get(key);
    if (known !== undefined) this.#knownBytes -= costOf(key, known);
    this.#known.delete(key);
  }

  async #write(
    key: string,
    old: Head,
    bytes: Uint8Array,
    headers: Readonly<Record<string, string>>,
  ): Promise<{ revision: number; writeId: string } | undefined> {
    const writeId = randomId(this.#random);
    const after = sequenceOf(old);
    if (after > 0 && old.writeId === undefined && this.stream.client.mayBeOldCluster) {
      const known = this.#known.get(key) ?? NO_HEAD;
      const head = sequenceOf(known) === after ? known : (await this.load(key)).head;
      if (sequenceOf(head) !== after) return undefined;
      old = { ...old, writeId: head.writeId };
    }
    const outcome = await this.stream.write({
      subject: this.subjectOf(key),
      bytes,
      headers: { ...headers, [WRITE_HEADER]: writeId },
      after,
      afterName: old.writeId,
      kind: bytes.length <= old.size ? "marker" : "content",
    });
    if (outcome === "refused") return undefined;
    if (outcome !== "unsure") return { revision: outcome, writeId };
    const last = await this.#last(key, after + 1);
    if (last?.header.get(WRITE_HEADER) === writeId) return { revision: last.seq, writeId };
    throw this.stream.unusable("another write followed one whose answer was lost", {
      retryable: true,
    });
  }

  /**
   * Reads the last message of a key.
   *
   * If that is older than a known one, the server lags, or the stream was purged or restored.
   */
  async #last(key: string, least: number): Promise<StoredMsg | null> {
    const read = () => this.index.checking(key, () => this.stream.last(this.subjectOf(key)));
    const known = Math.max(least, sequenceOf(this.#known.get(key) ?? NO_HEAD));
    const last = await read();
    if ((last?.seq ?? 0) >= known) return last;
    const isCurrent = await this.stream.reaches(known);
    this.forget(key);
    if (isCurrent || this.stream.config.num_replicas <= 1) return await read();
    throw this.stream.unusable("the server has an older record than it has acknowledged", {
      retryable: true,
    });
  }
}

function sequenceOf({ revision, marker }: Head): number {
  return marker?.sequence ?? revision;
}

function costOf(key: string, { backlog }: Head): number {
  return KEY_BYTES + key.length + sizeOf(backlog.changes);
}
