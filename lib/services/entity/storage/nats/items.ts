/**
 * Stores the items of entities' lists and maps in NATS, one subject each, in a stream apart from
 * the entities' records.
 *
 * Only changes that a record has committed are applied here, so any node may apply them again. But
 * a replaced writer, however late, must never put an old item over a newer one. So a writer
 *
 * 1. notes the sequence number of the item's message,
 * 2. confirms that its record is still the current one,
 * 3. writes on the condition that the sequence number is unchanged.
 *
 * If a newer record comes after step 2 and writes the item first, the sequence number changes, and
 * the old writer's step 3 is refused. This does not work for "no message", because that state
 * returns when a key of a map is deleted. So step 1 first gives a missing key an empty message. A
 * list needs none, because its indexes are never reused. Most indexes are new, so the first attempt
 * skips steps 1 and 2 and expects no message.
 *
 * Writers delete the messages that they replace. A limit of one message per subject would not work:
 * a current server does not record such removals, so a deleted item would return after a crash.
 *
 * The changes come from the record's `Backlog`, which lists those that are committed but may not be
 * applied here yet. No list of changes has two for one item, so they may be applied in any order:
 * `ItemChange` promises that for one write or batch, and `merge` keeps it for a backlog.
 *
 * The stream's `write` stores a message only if its subject's last sequence number is `after`, with
 * 0 for no message. Its `replace` also deletes the old message, and the new one if that is empty,
 * except on old clusters (`mayDrift`). It returns `undefined` if it was refused or cannot tell
 * whether it has stored, so the caller reads again. `toToken` is base64url, without dots.
 */

import type { StoredMsg } from "@nats-io/jetstream";
import { PulsingRuntimeError } from "../../../../base/errors.ts";
import { notCurrent } from "../../../../databases/nats/stream.ts";
import { compareUtf8, isWithin } from "../../key.ts";
import type { ItemChange, ItemQuery, StoredItem } from "../entity_storage.ts";
import { type Backlog, fromParts, merge, NO_BACKLOG, type Spill, toParts } from "./backlog.ts";
import { fromToken, toToken } from "./bucket.ts";
import { type EntityStream, listSubjects } from "./entity_stream.ts";

/** The revision of the record from which an item was applied. */
const REVISION_HEADER = "Pulsing-Revision";
/** The indexes of a list share a token in groups of this size, so that one purge trims many. */
const GROUP = 256;
/** Requests in flight for one call. With items of 1 MiB, their answers fit a server's buffer. */
const PAGE = 32;
/** The most attempts for an item that others keep writing. */
const MAX_ROUNDS = 16;
/**
 * The subject token under which the changes of a key's first record are stored, if they are too
 * large for the record (see {@link Items.spill}). The key follows it.
 */
const FIRST = "~";
/** A scan of a map keeps this many more keys than were asked for. */
const SPARE_KEYS = 256;
const NO_BYTES = new Uint8Array();

type KeyChange = Extract<ItemChange, { key: unknown }>;

/**
 * The record that has committed some changes. Its check `holds` is step 2 above: it stops a writer
 * whose record has been replaced.
 */
export interface Fence {
  readonly revision: number;
  /**
   * Whether the record is still current. `least` is a revision of the key that is known to exist.
   */
  holds(least: number): Promise<boolean>;
}

/** The token that a note has in its subject in place of a collection. */
const STAGED = "staged";

/** The items of all keys of a class. */
export class Items {
  readonly staged: StagedNotes;
  readonly #stream: EntityStream;
  /** A sequence number that the stream was seen to have. */
  #reached = 0;

  constructor(stream: EntityStream) {
    this.#stream = stream;
    this.staged = new StagedNotes(stream);
  }

  /** @throws {PulsingRuntimeError} Kind `"limit-exceeded"`: an item does not fit into a message. */
  assertFit(key: string, changes: readonly ItemChange[]): void {
    for (const change of changes) {
      if (change.kind !== "put") continue;
      const room = this.#stream.roomIn(this.#subjectOf(key, change.collection, change.key));
      if (change.bytes.length <= room) continue;
      throw new PulsingRuntimeError(
        `Cannot store an item of ${change.bytes.length} bytes: the NATS server takes ${room}, split ` +
          'it or raise "max_payload" and the "max_msg_size" of the stream',
        { kind: "limit-exceeded" },
      );
    }
  }

  /**
   * Reads items, with the changes of a backlog on top. `backlog.applied` is a sequence number that
   * the stream must have reached, or it lacks changes that were applied earlier.
   */
  async *read(key: string, query: ItemQuery, backlog: Backlog): AsyncGenerator<StoredItem> {
    const { collection } = query;
    const newer = new Map<number | string, Uint8Array>();
    for (const change of await this.#changesOf(key, backlog)) {
      if (change.collection !== collection || !("key" in change)) continue;
      newer.set(change.key, bytesOf(change));
    }
    const readOne = async (item: number | string) => {
      const bytes = newer.get(item) ??
        (await this.#get(this.#subjectOf(key, collection, item), backlog.applied))?.data ??
        NO_BYTES;
      return { key: item, bytes: new Uint8Array(bytes) };
    };
    const pageSize = Math.max(1, Math.min(PAGE, query.kind === "map" ? query.limit : PAGE));
    for await (const keys of this.#keysOf(key, query, [...newer.keys()])) {
      for (const page of pagesOf(keys, pageSize)) {
        yield* (await Promise.all(page.map(readOne))).filter(({ bytes }) => bytes.length > 0);
      }
    }
  }

  /**
   * Applies a backlog.
   *
   * @returns What is left of it; `undefined` if the record has been replaced.
   */
  async apply(key: string, backlog: Backlog, fence: Fence): Promise<Backlog | undefined> {
    const changes = await this.#changesOf(key, backlog);
    await this.#free(key, changes);
    const keyed = changes.filter((change) => "key" in change);
    // Deletions first: they make room in a full stream.
    keyed.sort((one, other) => Number(one.kind === "put") - Number(other.kind === "put"));
    let { applied } = backlog;
    for (const page of pagesOf(keyed, PAGE)) {
      const last = await this.#replace(key, page, fence);
      if (last === undefined) return undefined;
      applied = Math.max(applied, last);
    }
    if (backlog.spill !== undefined) await this.removeSpill(key, backlog.spill);
    return { ...NO_BACKLOG, applied };
  }

  /**
   * Writes the items of an import: changes lists and maps that no record refers to yet. They have
   * no other writer.
   */
  async stage(key: string, changes: readonly ItemChange[]): Promise<void> {
    await this.#free(key, changes);
    const filled = new Set(changes.flatMap((one) => one.kind === "put" ? one.collection : []));
    if (filled.size > 0) await this.staged.add(key, filled);
    const fence = { revision: 0, holds: () => Promise.resolve(true) };
    for (const page of pagesOf(changes.filter((change) => "key" in change), PAGE)) {
      const isNew = await Promise.all(page.map(async (change) => {
        return change.kind === "put" && await this.#write(key, change, 0, 0) !== undefined;
      }));
      await this.#replace(key, page.filter((_, n) => !isNew[n]), fence);
    }
  }

  /**
   * Lists the spills (see {@link Items.spill}) that were written before a time for a key that had
   * no record yet, once for each part.
   */
  async *firstSpills(before: number): AsyncGenerator<{ key: string; path: string }> {
    for await (const [, token = "", id] of olderThan(this.#stream, `${FIRST}.>`, before)) {
      const key = fromToken(token);
      if (key !== undefined) yield { key, path: `${FIRST}.${id}` };
    }
  }

  /**
   * Stores changes that are too large for the record's message in a spill: separate messages in
   * this stream. They are invisible until a record has the returned backlog, which names the spill.
   *
   * @param id Random.
   * @param revision The record that is to be replaced.
   */
  async spill(
    key: string,
    changes: readonly ItemChange[],
    { id, revision }: { id: string; revision: number },
  ): Promise<Backlog> {
    // A key without a record may never be deleted, so its spills are stored where a sweep finds
    // them.
    const path = `${revision === 0 ? FIRST : ""}.${id}`;
    const root = this.#spillRootOf(key, path);
    const parts = toParts(changes, this.#stream.roomIn(`${root}${Number.MAX_SAFE_INTEGER}`));
    const spill = { path, parts: parts.length };
    try {
      let applied = 0;
      for (const [n, bytes] of parts.entries()) applied = await this.#writePart(root + n, bytes);
      return { spill, changes: [], applied };
    } catch (error) {
      await this.removeSpill(key, spill).catch(() => {}); // the first error says why
      throw error;
    }
  }

  removeSpill(key: string, { path }: Pick<Spill, "path">): Promise<void> {
    return this.#stream.remove(`${this.#spillRootOf(key, path)}>`);
  }

  /** Returns a sequence number above those of all items that are stored now. */
  async end(): Promise<number> {
    return (await this.#stream.run(() => this.#stream.info())).state.last_seq + 1;
  }

  /** Removes the items that a key had at an earlier {@link Items.end}. Newer items stay. */
  removeAll(key: string, end: number): Promise<void> {
    return this.#stream.remove(`${this.#rootOf(key)}>`, end);
  }

  /**
   * Writes one part of a spill and returns its sequence number. The stream's last sequence number
   * would not do instead, since a lagging server reports one that is too low.
   */
  async #writePart(subject: string, bytes: Uint8Array): Promise<number> {
    const stream = this.#stream;
    const written = await stream.write({ subject, bytes, after: 0, kind: "content" });
    if (typeof written === "number") return written;
    // A refusal means that an earlier attempt has stored this very message.
    return await stream.run(async () =>
      (await stream.last(subject))?.seq ?? Promise.reject(notCurrent())
    );
  }

  async #changesOf(
    key: string,
    { spill, changes, applied }: Backlog,
  ): Promise<readonly ItemChange[]> {
    if (applied > this.#reached) await this.#expectToReach(applied);
    if (spill === undefined) return changes;
    const parts: Uint8Array[] = [];
    while (parts.length < spill.parts) {
      const part = await this.#get(this.#spillRootOf(key, spill.path) + parts.length, applied);
      if (!part?.data.length) return changes; // the spill has been applied
      parts.push(part.data);
    }
    return merge(fromParts(parts), changes);
  }

  /**
   * Reads a subject. A missing message is believed only from a server that has caught up.
   *
   * A message that is found is the last one at the leader, never that of a lagging follower. But
   * around an election, a server that believes it is the leader may return an older one. Only a
   * direct read with `multi_last` (NATS 2.11) has both a message and how far its server has got.
   * But followers answer that too, and `applied` does not cover the items of an applied spill.
   */
  async #get(subject: string, applied: number): Promise<StoredMsg | null> {
    const stream = this.#stream;
    for (let round = 0; round < MAX_ROUNDS; round++) {
      const found = await stream.last(subject);
      if (found !== null || stream.config.num_replicas <= 1) return found;
      // One answer says both that the subject is empty, and that its server has reached `applied`.
      if (await stream.lacks(subject, applied)) return null;
      await this.#expectToReach(applied);
      const scanned = await stream.mayDrift() ? await this.#scanToLast(subject) : null;
      if (scanned !== null) return scanned;
    }
    throw notCurrent();
  }

  /**
   * Finds the last message of a subject by reading all of them. A replica on NATS 2.9.10 can keep
   * denying that a subject has a last message, although it lists the subject and has the message.
   *
   * This is only for readers. The server checks a write's condition with the same faulty lookup, so
   * it would refuse every write that expects the message found here.
   */
  async #scanToLast(subject: string): Promise<StoredMsg | null> {
    let last: StoredMsg | null = null;
    for await (const message of this.#stream.messages(subject)) last = message;
    // A new leader may number the messages differently, so that the scan has missed some.
    return await this.#stream.last(subject) ?? last;
  }

  async #expectToReach(sequence: number): Promise<void> {
    if (!await this.#stream.reaches(sequence)) {
      const drift = await this.#stream.mayDrift() ? "let another server lead it, or " : "";
      throw this.#stream.unusable(
        `it lacks items that were stored, ${drift}restore it from the same backup as the records`,
        { retryable: true },
      );
    }
    this.#reached = Math.max(this.#reached, sequence);
  }

  /**
   * Yields the keys to read, in runs. A scan of a map keeps only about as many as the caller will
   * take.
   *
   * Some keys may turn out to have no item. Each further scan keeps more keys, so few scans are
   * needed.
   */
  async *#keysOf(
    key: string,
    query: ItemQuery,
    newer: readonly (number | string)[],
  ): AsyncGenerator<Iterable<number | string>> {
    if (query.kind === "entry") return yield [query.key];
    if (query.kind === "list") return yield range(query.from, query.to);
    const root = `${this.#rootOf(key)}${query.collection}.`;
    let { after } = query;
    for (let limit = query.limit + SPARE_KEYS;; limit *= 16) {
      const isWanted = isWithin(query.prefix, after);
      const inBacklog = new Set(newer.map(String));
      let keys = [...inBacklog].filter(isWanted);
      for await (const page of listSubjects(this.#stream, `${root}*`)) {
        for (const subject of page) {
          const name = fromToken(subject.slice(root.length + 1));
          if (name !== undefined && isWanted(name) && !inBacklog.has(name)) keys.push(name);
        }
        if (keys.length > 2 * limit) keys = keys.sort(compareUtf8).slice(0, limit);
      }
      keys = keys.sort(compareUtf8).slice(0, limit);
      yield keys;
      if (keys.length < limit) return;
      after = keys.at(-1);
    }
  }

  /**
   * Writes changes in the three steps that the top of this file describes.
   *
   * @returns The highest sequence number that it wrote; `undefined` if the record was replaced.
   */
  async #replace(
    key: string,
    page: readonly KeyChange[],
    fence: Fence,
  ): Promise<number | undefined> {
    let last = 0;
    let left = page;
    for (let round = 0; left.length > 0; round++) {
      if (round === MAX_ROUNDS) throw notCurrent();
      const seen = await Promise.all(left.map((change) => {
        const mayBeNew = round === 0 && typeof change.key === "number";
        return mayBeNew ? { change, after: 0, revision: 0 } : this.#readSequence(key, change);
      }));
      const isRisky = seen.some(({ after }) => after > 0);
      const least = Math.max(...seen.map(({ revision }) => revision));
      if (isRisky && !await fence.holds(least)) return undefined;
      const written = await Promise.all(seen.map(({ change, after }) => {
        // A key of a map is at 0 if another writer was faster in step 1. The next round reads it.
        const isReady = after > 0 || typeof change.key === "number";
        return isReady ? this.#write(key, change, after, fence.revision) : undefined;
      }));
      last = Math.max(last, ...written.map((sequence) => sequence ?? 0));
      left = left.filter((_, n) => written[n] === undefined);
    }
    return last;
  }

  /** Step 1. Also returns the revision of the record from which the stored item came, or 0. */
  async #readSequence(
    key: string,
    change: KeyChange,
  ): Promise<{ change: KeyChange; after: number; revision: number }> {
    const subject = this.#subjectOf(key, change.collection, change.key);
    const found = await this.#stream.last(subject);
    if (found !== null || typeof change.key === "number") {
      const revision = Number(found?.header.get(REVISION_HEADER) ?? 0);
      return { change, after: found?.seq ?? 0, revision };
    }
    // For the size limit, "marker" is a write that frees space. It may use a full stream's reserve.
    const kind = change.kind === "put" ? "content" : "marker";
    const after = await this.#stream.write({ subject, bytes: NO_BYTES, after: 0, kind });
    return { change, after: typeof after === "number" ? after : 0, revision: 0 };
  }

  async #write(
    key: string,
    change: KeyChange,
    after: number,
    revision: number,
  ): Promise<number | undefined> {
    const sequence = await this.#stream.replace({
      subject: this.#subjectOf(key, change.collection, change.key),
      bytes: bytesOf(change),
      headers: { [REVISION_HEADER]: `${revision}` },
      after,
      kind: change.kind === "put" ? "content" : "marker",
    });
    this.#reached = Math.max(this.#reached, sequence ?? 0);
    return sequence;
  }

  /**
   * Removes dropped collections, and the trimmed starts of lists. Their subjects are never used
   * again, so this need not check that the record is still current.
   */
  async #free(key: string, changes: readonly ItemChange[]): Promise<void> {
    for (const change of changes) {
      const root = `${this.#rootOf(key)}${change.collection}.`;
      if (change.kind === "drop") {
        await this.#stream.remove(`${root}>`);
        await this.staged.remove(key, change.collection);
      }
      if (change.kind !== "trim") continue;
      // Everything below `from` was trimmed earlier, so the first group can be removed as a whole.
      const first = Math.floor(change.from / GROUP);
      const end = Math.floor(change.to / GROUP);
      const filters = [
        ...range(first, end).map((group) => `${root}${group}.>`),
        ...range(Math.max(change.from, end * GROUP), change.to).map((at) => `${root}${end}.${at}`),
      ];
      for (const page of pagesOf(filters, PAGE)) {
        await Promise.all(page.map((filter) => this.#stream.remove(filter)));
      }
    }
  }

  #rootOf(key: string): string {
    return `${this.#stream.plan.root}${toToken(key)}.`;
  }

  /** A path is `~.<id>` for a key's first record, and `.<id>` for later ones. */
  #spillRootOf(key: string, path: string): string {
    const [mark, id] = path.split(".");
    return `${this.#stream.plan.root}${mark ? `${mark}.` : ""}${toToken(key)}.${id}.`;
  }

  /**
   * Ends with `<group>.<index>` for a list, and with `k<token>` for a map, whose key may be empty.
   */
  #subjectOf(key: string, collection: string, item: number | string): string {
    const name = typeof item === "number"
      ? `${Math.floor(item / GROUP)}.${item}`
      : `k${toToken(item)}`;
    return `${this.#rootOf(key)}${collection}.${name}`;
  }
}

/** The message for a change. An item is never empty, so an empty message means "deleted". */
function bytesOf(change: KeyChange): Uint8Array {
  return change.kind === "put" ? change.bytes : NO_BYTES;
}

function* range(from: number, to: number): Generator<number> {
  for (let index = from; index < to; index++) yield index;
}

function* pagesOf<T>(values: Iterable<T>, size: number): Generator<T[]> {
  let page: T[] = [];
  for (const value of values) {
    page.push(value);
    if (page.length < size) continue;
    yield page;
    page = [];
  }
  if (page.length > 0) yield page;
}

/**
 * For each key, one message in the stream of items with the ids of the collections that an import
 * has begun to fill. With it, their items can be removed after a crash, without a slow listing of
 * all subjects of the key.
 */
class StagedNotes {
  readonly #stream: EntityStream;

  constructor(stream: EntityStream) {
    this.#stream = stream;
  }

  async ids(key: string): Promise<string[]> {
    return idsIn(await this.#stream.last(this.#subjectOf(key)));
  }

  /**
   * Adds ids to a note. It always writes, because the note's time shows that the import is alive.
   */
  add(key: string, ids: Set<string>): Promise<void> {
    return this.#change(key, (old) => old.union(ids), "content");
  }

  /** Removes one id, or all. */
  remove(key: string, id?: string): Promise<void> {
    const without = (old: Set<string>) => old.difference(id === undefined ? old : new Set([id]));
    return this.#change(key, without, "marker");
  }

  /** The keys whose note was written before a time. */
  async *keys(before: number): AsyncGenerator<string> {
    for await (const [token = ""] of olderThan(this.#stream, `*.${STAGED}`, before)) {
      const key = fromToken(token);
      if (key !== undefined) yield key;
    }
  }

  /**
   * Rewrites the note of a key. `kind` is `"marker"` for a removal, which a full stream still
   * accepts.
   */
  async #change(
    key: string,
    change: (ids: Set<string>) => Set<string>,
    kind: "content" | "marker",
  ): Promise<void> {
    const stream = this.#stream;
    const subject = this.#subjectOf(key);
    for (let round = 0; round < MAX_ROUNDS; round++) {
      const found = await stream.last(subject);
      const old = new Set(idsIn(found));
      const after = found?.seq ?? 0;
      const ids = change(old);
      if (kind === "marker" && ids.size === old.size) return;
      const bytes = new TextEncoder().encode([...ids].join(" "));
      if (await stream.replace({ subject, bytes, after, kind }) !== undefined) return;
    }
    throw notCurrent();
  }

  #subjectOf(key: string): string {
    return `${this.#stream.plan.root}${toToken(key)}.${STAGED}`;
  }
}

/**
 * Yields the tokens of each matching subject whose last message is older than `before` and not
 * empty.
 */
async function* olderThan(
  stream: EntityStream,
  filter: string,
  before: number,
): AsyncGenerator<string[]> {
  const { root } = stream.plan;
  for await (const page of listSubjects(stream, root + filter)) {
    for (const subject of page) {
      const found = await stream.last(subject);
      if (found?.data.length && +found.time < before) yield subject.slice(root.length).split(".");
    }
  }
}

/** The id of a collection is 32 hexadecimal digits, also in an import, which makes new ones. */
function idsIn(message: StoredMsg | null): string[] {
  return message?.string().match(/\w+/g) ?? [];
}
