/**
 * What a host does for `keys`, `export` and `import`. No entity wakes.
 *
 * @module
 */

import { isPulsingError, PulsingRuntimeError } from "../../errors.ts";
import { randomId } from "../../world/random.ts";
import { itemsMissing, labelOf, malformedKey, notHere, storageFailed } from "../errors.ts";
import { isKeyText } from "../key.ts";
import { type CollectionHead, newFeatureOf, type RecordContent } from "../storage/record_codec.ts";
import { ABANDONED_MS, dropsOf, Staging } from "./staging.ts";
import type { ItemChange, ItemQuery } from "../storage/entity_storage.ts";
import { assertMethods } from "../storage/storage_methods.ts";
import { earliest } from "../timer_schedule.ts";
import {
  batchBytes,
  type EntityPart,
  type Exported,
  type Imported,
  itemSize,
  type ItemsPart,
  type KeysRequest,
  type Outcome,
  sizeOf,
} from "./transfer.ts";
import type { EntityHost } from "../host/entity_host.ts";

const PAGE_KEYS = 1_000;
/** Items up to this size are stored with their record, in one write. */
const UNSTAGED_BYTES = 8_192;

/**
 * Lists keys in pages.
 *
 * In memory, the lists of all hosts are complete together only while all see the same owners as the
 * caller, and no record is on its way.
 */
export async function* listKeys(
  host: EntityHost,
  { prefix, after, owners }: KeysRequest,
): AsyncGenerator<string[], string[]> {
  const { storage, definition: { name }, services: { nodeId } } = host;
  assertMethods(storage, ["keys"], "keys() and export()");
  const seen = host.owners.current;
  const checkSettled = () => {
    const isSame = host.owners.current === seen &&
      `${seen.map((one) => one.nodeId)}` === `${owners}`;
    if (host.mover && !(isSame && host.handover.isSettled)) throw notHere(name, nodeId);
  };
  checkSettled();
  let page: string[] = [];
  for await (const key of storage.keys(prefix, after)) {
    if (page.push(key) < PAGE_KEYS) continue;
    checkSettled();
    yield page;
    page = [];
  }
  checkSettled();
  return page;
}

/** Copies entities in batches. Only one that exceeds a batch is held while the caller reads. */
export async function* exportEntities(
  host: EntityHost,
  keys: readonly string[],
): AsyncGenerator<Exported, Exported> {
  const maxBytes = batchBytes(host.services.limits);
  let [parts, bytes]: [EntityPart[], number] = [[], 0];
  for (const [finished, key] of keys.entries()) {
    let ownBytes = 0;
    for await (const part of copy(host, key)) {
      if (part.kind === "items" && ownBytes >= maxBytes) {
        yield { parts, finished };
        [parts, bytes, ownBytes] = [[], 0, 0];
      }
      parts.push(part);
      ownBytes += sizeOf(part);
    }
    if ((bytes += ownBytes) < maxBytes) continue;
    yield { parts, finished: finished + 1 };
    [parts, bytes] = [[], 0];
  }
  return { parts, finished: keys.length };
}

async function* copy(host: EntityHost, key: string): AsyncGenerator<EntityPart> {
  const { storage, codec, definition: { name }, services: { nodeId } } = host;
  const hold = await holdOwn(host, key);
  try {
    const stored = await storage.load(key);
    checkOwn(host, key); // in memory, the record may have left
    if (stored === undefined) return;
    const { collections = [] } = codec.fromRecord(stored.bytes, labelOf(name, key));
    yield { kind: "entity", key, record: stored.bytes };
    let lacking: string | undefined;
    for (const [index, head] of collections.entries()) {
      const count = yield* itemsOf(host, key, { index, head, revision: stored.revision });
      if (count < head.length - head.first) lacking ??= head.name;
    }
    // Only another node can have written.
    const isSame = collections.length === 0 || await revisionOf(host, key) === stored.revision;
    if (!isSame) throw notHere(name, nodeId);
    if (lacking !== undefined) throw itemsMissing(lacking, labelOf(name, key));
    yield { kind: "done" };
  } finally {
    hold[Symbol.dispose]();
  }
}

/** Returns the number of items. */
async function* itemsOf(
  host: EntityHost,
  key: string,
  { index, head, revision }: { index: number; head: CollectionHead; revision: number },
): AsyncGenerator<ItemsPart, number> {
  const { storage, services: { limits } } = host;
  assertMethods(storage, ["readItems"], "stored collections");
  const query: ItemQuery = head.kind === "list"
    ? { kind: "list", collection: head.id, from: head.first, to: head.length }
    : { kind: "map", collection: head.id, prefix: "", after: undefined, limit: Infinity };
  let [keys, values, bytes]: [(number | string)[], Uint8Array[], number] = [[], [], 0];
  let count = 0;
  for await (const item of storage.readItems(key, query, revision)) {
    count++;
    keys.push(item.key);
    values.push(item.bytes);
    if ((bytes += itemSize(item.key, item.bytes.length)) < batchBytes(limits)) continue;
    yield { kind: "items", collection: index, keys, values };
    checkOwn(host, key);
    [keys, values, bytes] = [[], [], 0];
  }
  if (keys.length > 0) yield { kind: "items", collection: index, keys, values };
  return count;
}

/**
 * Imports one entity. Each `yield` asks for more items, and gets `undefined` after the last.
 *
 * The items are staged under new ids, so nothing shows until the record names them.
 */
export async function* importEntity(
  host: EntityHost,
  { key, record, items }: Imported,
  replace: boolean,
): AsyncGenerator<undefined, Outcome, ItemsPart[] | undefined> {
  const { storage, codec, definition: { name }, services: { random, clock } } = host;
  const given = codec.fromRecord(record, labelOf(name, key));
  const heads = given.collections?.map((head) => ({ ...head, id: randomId(random) }));
  const content = { ...given, ...heads && { collections: heads } };
  const feature = newFeatureOf(content);
  if (feature !== undefined) host.owners.requireUpgraded(feature);
  if (heads) assertMethods(storage, ["commit", "readItems", "stageItems"], "stored collections");
  const hold = await holdOwn(host, key);
  const staging = new Staging(storage, key, clock);
  try {
    const old = await storage.load(key);
    if (old !== undefined && !replace) return "skipped";
    const toPuts = (parts: ItemsPart[]) => parts.flatMap((part) => putsOf(part, heads ?? []));
    const isSmall = items.reduce((sum, part) => sum + sizeOf(part), 0) <= UNSTAGED_BYTES;
    let [puts, more] = [toPuts(items), yield];
    for (; more !== undefined || (!isSmall && puts.length > 0); more &&= yield) {
      checkOwn(host, key);
      await staging.add([...puts, ...toPuts(more ?? [])]);
      puts = [];
    }
    const replaced = old === undefined ? [] : headsIn(host, old.bytes).map(({ id }) => id);
    const changes = [...dropsOf([...replaced, ...await staging.others()]), ...puts];
    checkOwn(host, key);
    const [next, expected] = [codec.toRecord(content), old?.revision ?? 0];
    staging.isNamed = true; // if the outcome of the write is unknown, its items must stay
    const revision = heads || changes.length > 0
      ? await storage.commit?.(key, { ...next, changes }, expected)
      : await storage.store(key, next, expected);
    if (revision !== undefined && await staging.finish(revision, expected)) {
      return announce(host, key, content, revision);
    }
    staging.isNamed = false;
    throw notHere(name, host.services.nodeId);
  } catch (error) {
    throw storageFailed("import", labelOf(name, key), error);
  } finally {
    hold[Symbol.dispose]();
    await staging.discard();
  }
}

/** Imports complete entities side by side, so that they share the waits for the storage. */
export function importEntities(
  host: EntityHost,
  entities: readonly Imported[],
  replace: boolean,
): Promise<(Outcome | "elsewhere")[]> {
  return Promise.all(entities.map(async (entity) => {
    const work = importEntity(host, entity, replace);
    try {
      for (let step = await work.next();; step = await work.next()) {
        if (step.done) return step.value;
      }
    } catch (error) {
      if (isPulsingError(error, "not-owner")) return "elsewhere";
      throw error;
    }
  }));
}

/**
 * Drops what crashed imports have staged for the keys of this host. Never rejects.
 *
 * A key may move meanwhile, and be imported on another node. So the ids are noted first, and count
 * only if the key is still abandoned after that.
 */
export async function sweepStaged(host: EntityHost): Promise<void> {
  const { storage, owners, services: { clock } } = host;
  const before = clock.wallTime() - ABANDONED_MS;
  const report = (error: unknown) => {
    if (host.closed.aborted || isPulsingError(error, "not-owner")) return;
    host.warn("the items of a crashed import cannot be removed", { error });
  };
  try {
    const noted = new Map<string, Set<string>>();
    for await (const key of storage.stagedKeys?.(before) ?? []) {
      if (owners.isOwn(key)) noted.set(key, new Set(await storage.stagedCollections?.(key)));
    }
    if (noted.size === 0) return;
    for await (const key of storage.stagedKeys?.(before) ?? []) {
      const ids = noted.get(key);
      if (ids !== undefined) await dropUnnamed(host, key, ids).catch(report);
    }
  } catch (error) {
    report(error);
  }
}

/** Where there is a record, the drop replaces it. So either that or the commit of an import is refused. */
async function dropUnnamed(host: EntityHost, key: string, ids: Set<string>): Promise<void> {
  const { storage, codec, definition: { name } } = host;
  const hold = await holdOwn(host, key);
  try {
    const stored = await storage.load(key);
    if (stored === undefined) await storage.stageItems?.(key, dropsOf(ids));
    else {
      const { collections = [], timers } = codec.fromRecord(stored.bytes, labelOf(name, key));
      const changes = dropsOf(ids.difference(new Set(collections.map(({ id }) => id))));
      if (changes.length > 0) {
        if (host.slots.has(key)) return; // a new revision would fail its running call
        const record = { bytes: stored.bytes, dueAt: earliest(timers)?.dueAt, changes };
        if (await storage.commit?.(key, record, stored.revision) === undefined) return;
      }
    }
    checkOwn(host, key); // the mark may be that of the next owner's import by now
    await storage.endStaging?.(key);
  } finally {
    hold[Symbol.dispose]();
  }
}

/** An awake instance finds the new revision at its next call, and the next scan finds the timers. */
function announce(
  host: EntityHost,
  key: string,
  content: RecordContent,
  revision: number,
): Outcome {
  const { version, state } = content;
  host.slots.get(key)?.cell?.collections.notifyReset();
  host.slots.get(key)?.renew();
  if (version === host.definition.version) host.watchers.onStored(key, { revision, state });
  return "stored";
}

function putsOf(
  { collection, keys, values }: ItemsPart,
  heads: readonly CollectionHead[],
): ItemChange[] {
  const head = heads[collection];
  return values.map((bytes, n) => {
    const key = keys[n] ?? NaN;
    const fits = head?.kind === "map" ? typeof key === "string" : Number.isSafeInteger(key);
    if (head && fits && bytes instanceof Uint8Array) {
      return { kind: "put", collection: head.id, key, bytes };
    }
    throw new PulsingRuntimeError("Cannot import the items: they are malformed", {
      kind: "invalid-message",
    });
  });
}

/** An import is how a damaged record is restored. Nothing names its items then. */
function headsIn({ codec }: EntityHost, record: Uint8Array): readonly CollectionHead[] {
  try {
    return codec.fromRecord(record, "").collections ?? [];
  } catch {
    return [];
  }
}

async function holdOwn(host: EntityHost, key: string): Promise<Disposable> {
  if (!isKeyText(key)) throw malformedKey();
  if (await host.handover.untilFree(key)) return await host.holds.hold(key);
  throw notHere(host.definition.name, host.services.nodeId);
}

function checkOwn({ owners, services }: EntityHost, key: string): void {
  if (!owners.isOwn(key)) throw notHere(owners.name, services.nodeId);
}

async function revisionOf({ storage }: EntityHost, key: string): Promise<number | undefined> {
  return await (storage.revision?.(key) ?? (await storage.load(key))?.revision);
}
