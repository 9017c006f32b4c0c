/**
 * The tests that every storage backend for queue buckets must pass; each has a small file that runs
 * them.
 */

import assert from "node:assert/strict";
import * as fc from "../../tools/properties.ts";
import { systemClock } from "../../../lib/base/platform/clock.ts";
import { isPulsingError } from "../../../lib/base/errors.ts";
import { silentLogger } from "../../../lib/base/platform/logger.ts";
import type {
  Backend,
  BucketOpening,
  BucketStorage,
  ReadLimits,
} from "../../../lib/services/queue/storage.ts";
import { test } from "../../harness.ts";

/** A backend with a location of its own, for one test. */
export interface StoragePlace extends AsyncDisposable {
  readonly backend: Backend;
  /** The options that open a bucket there. */
  readonly opening: Partial<BucketOpening>;
}

export const ONE: string = "1".repeat(32);
export const OTHER: string = "2".repeat(32);
export const ALL: ReadLimits = { records: Infinity, bytes: Infinity };

export const isNotOwner = (error: unknown): boolean =>
  isPulsingError(error, "not-owner") && error.retryable;
const isInUse = (error: unknown) => isPulsingError(error, "storage-in-use") && error.retryable;

/** Opens buckets in one location, and closes them at the end of the test. */
export class Opener implements AsyncDisposable {
  readonly #place: StoragePlace;
  readonly #opened: BucketStorage[] = [];

  constructor(place: StoragePlace) {
    this.#place = place;
  }

  async open(opening: Partial<BucketOpening> = {}): Promise<BucketStorage> {
    const storage = await this.#place.backend({
      queue: "orders",
      bucketId: 0,
      nodeId: ONE,
      isGone: () => false,
      storagePath: undefined,
      durability: "flush",
      backendOptions: {},
      clock: systemClock,
      logger: silentLogger,
      ...this.#place.opening,
      ...opening,
    });
    this.#opened.push(storage);
    return storage;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const storage of this.#opened) await storage.close();
    await this.#place[Symbol.asyncDispose]();
  }
}

/** Makes bytes that are different for each seed. */
export function bytesOf(seed: number, length = 20): Uint8Array {
  const bytes = new Uint8Array(length);
  for (let index = 0; index < length; index++) bytes[index] = index * 31 + seed;
  return bytes;
}

/**
 * Registers the tests for one backend.
 *
 * @param name The name of the backend in the names of the tests.
 * @param make Makes a new location for each test.
 * @param keeps `"records"` if a bucket has its records when it is opened after a close.
 */
export function bucketStorageContract(
  name: string,
  make: () => StoragePlace | Promise<StoragePlace>,
  keeps: "records" | "nothing" = "records",
): void {
  const opener = async () => new Opener(await make());

  test(`${name}: offsets have no gaps, and batches are read as they were written`, async () => {
    await using place = await opener();
    const storage = await place.open();
    assert.equal(storage.end, 0);
    assert.deepEqual(await storage.read(0, ALL), []);
    const batches = [1, 100, 3, 1].map((count, seed) => ({ count, bytes: bytesOf(seed, count) }));
    for (const batch of batches) await storage.append(batch);
    assert.equal(storage.end, 105);
    const offsets = [0, 1, 101, 104];
    const expected = batches.map((batch, index) => ({ offset: offsets[index], ...batch }));
    assert.deepEqual(await storage.read(0, ALL), expected);
    for (const [offset, first] of [[1, 1], [50, 1], [100, 1], [101, 2], [103, 2], [104, 3]]) {
      assert.deepEqual(await storage.read(offset!, ALL), expected.slice(first), `${offset}`);
    }
    for (const offset of [105, 106, 1_000]) assert.deepEqual(await storage.read(offset, ALL), []);
  });

  test(`${name}: a read respects its limits, but always returns a whole first batch`, async () => {
    await using place = await opener();
    const storage = await place.open();
    for (let seed = 0; seed < 6; seed++) await storage.append({ count: 10, bytes: bytesOf(seed) });
    const read = async (offset: number, records: number, bytes: number) =>
      (await storage.read(offset, { records, bytes })).map((batch) => batch.offset);
    assert.deepEqual(await read(0, 1, 1), [0]);
    assert.deepEqual(await read(0, 30, 1_000), [0, 10, 20]);
    assert.deepEqual(await read(0, 29, 1_000), [0, 10]);
    assert.deepEqual(await read(5, 15, 1_000), [0, 10]);
    assert.deepEqual(await read(30, 1_000, 40), [30, 40]);
    assert.deepEqual(await read(30, 1_000, 59), [30, 40]);
  });

  test(`${name}: large and empty batches are read as they were written`, async () => {
    await using place = await opener();
    const storage = await place.open();
    const batches = [0, 500_000, 1, 900_000].map((length) => bytesOf(length, length));
    for (const bytes of batches) await storage.append({ count: 2, bytes });
    const read = await storage.read(0, ALL);
    assert.deepEqual(read.map(({ bytes }) => bytes), batches);
  });

  test(`${name}: a group keeps its last committed offset, with any name`, async () => {
    await using place = await opener();
    const storage = await place.open();
    for (const group of ["", "g", "G", "a/b", "a.b", "*", ">", "ä 🎉", "__proto__"]) {
      assert.equal(await storage.committed(group), 0);
      for (const offset of [7, 3]) await storage.commit(group, offset);
      assert.equal(await storage.committed(group), 3, group);
    }
  });

  test(`${name}: queues and buckets are separate, with any names`, async () => {
    await using place = await opener();
    const names = ["", "a", "A", "a/b", "a.b", "..", "/", "ä", "a".repeat(300), "%", "*", ">"];
    const openings = names.flatMap((queue) => [0, 11].map((bucketId) => ({ queue, bucketId })));
    for (const [seed, opening] of openings.entries()) {
      const storage = await place.open(opening);
      assert.equal(storage.end, 0, `"${opening.queue}" is a bucket of its own`);
      await storage.append({ count: 1, bytes: bytesOf(seed) });
    }
  });

  test(`${name}: flush and close can be called at any time, close also twice`, async () => {
    await using place = await opener();
    const storage = await place.open();
    await storage.flush();
    await storage.append({ count: 1, bytes: bytesOf(1) });
    await storage.flush();
    await storage.flush();
    await storage.close();
    await storage.close();
  });

  if (keeps === "records") keepsRecords(name, make);
}

/** The tests for backends that keep records outside of the process. */
function keepsRecords(name: string, make: () => StoragePlace | Promise<StoragePlace>): void {
  const opener = async () => new Opener(await make());

  test(`${name}: a reopened bucket has its records and groups`, async () => {
    await using place = await opener();
    const first = await place.open();
    await first.append({ count: 3, bytes: bytesOf(1) });
    await first.commit("g", 2);
    await first.close();
    const second = await place.open({ nodeId: OTHER });
    assert.equal(second.end, 3);
    assert.equal(await second.committed("g"), 2);
    await second.append({ count: 1, bytes: bytesOf(2) });
    assert.deepEqual(await second.read(0, ALL), [
      { offset: 0, count: 3, bytes: bytesOf(1) },
      { offset: 3, count: 1, bytes: bytesOf(2) },
    ]);
  });

  test(`${name}: a bucket cannot be taken from a node that is alive`, async () => {
    await using place = await opener();
    const holder = await place.open();
    await holder.append({ count: 1, bytes: bytesOf(1) });
    await assert.rejects(place.open({ nodeId: OTHER }), isInUse);
    await holder.append({ count: 1, bytes: bytesOf(2) });
    assert.equal(holder.end, 2);
    await holder.close();
    assert.equal((await place.open({ nodeId: OTHER })).end, 2);
  });

  const successors: Readonly<Record<string, Partial<BucketOpening>>> = {
    "the next node, once the first is gone": { nodeId: OTHER, isGone: (nodeId) => nodeId === ONE },
    "the same node": {},
  };
  for (const [who, opening] of Object.entries(successors)) {
    test(`${name}: the old owner is refused after ${who} has opened the bucket`, async () => {
      await using place = await opener();
      const frozen = await place.open();
      await frozen.append({ count: 1, bytes: bytesOf(1) });
      const owner = await place.open(opening);
      assert.equal(owner.end, 1);
      const append = async () => await frozen.append({ count: 1, bytes: bytesOf(2) });
      await assert.rejects(append, isNotOwner);
      await assert.rejects(async () => await frozen.commit("g", 1), isNotOwner);
      await owner.append({ count: 1, bytes: bytesOf(3) });
      await owner.commit("g", 2);
      await assert.rejects(append, isNotOwner);
      await frozen.close();
      await owner.append({ count: 1, bytes: bytesOf(4) });
      const bytes = (await owner.read(0, ALL)).map((batch) => batch.bytes);
      assert.deepEqual(bytes, [bytesOf(1), bytesOf(3), bytesOf(4)]);
      assert.equal(await owner.committed("g"), 2);
      await assert.rejects(place.open({ nodeId: "3".repeat(32) }), isInUse);
    });
  }

  test(`${name}: any appends, reads and openings behave as on a list (property)`, async () => {
    const step = fc.oneof(
      fc.record({ kind: fc.constant("append"), size: fc.integer({ min: 1, max: 50 }) }),
      fc.record({ kind: fc.constant("read"), size: fc.integer({ min: 0, max: 200 }) }),
      fc.record({ kind: fc.constantFrom("open", "reopen", "flush"), size: fc.constant(0) }),
    );
    await using shared = await make();
    let runs = 0;
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 20 }), async (steps) => {
        await using place = new Opener({
          backend: shared.backend,
          opening: { ...shared.opening, queue: `run ${runs++}` },
          async [Symbol.asyncDispose]() {},
        });
        let storage = await place.open();
        const model: { offset: number; count: number; bytes: Uint8Array }[] = [];
        let end = 0;
        for (const { kind, size } of steps) {
          if (kind === "append") {
            const batch = { count: size, bytes: bytesOf(end, size) };
            await storage.append(batch);
            model.push({ offset: end, ...batch });
            end += size;
          } else if (kind === "flush") await storage.flush();
          else if (kind === "reopen") await storage.close();
          if (kind === "open" || kind === "reopen") storage = await place.open();
          const expected = model.filter(({ offset, count }) => offset + count > size);
          assert.deepEqual(await storage.read(size, ALL), expected);
          assert.equal(storage.end, end);
        }
      }),
      { numRuns: 25 },
    );
  });
}
