/** A run that handles events in rounds, on a storage that counts. `bench/rounds.ts` uses it too. */

import assert from "node:assert/strict";
import * as pul from "../../mod.ts";

/** What one round has asked of the storage, including the write that ends it. */
export interface RoundCost {
  writes: number;
  /** The loads of the record, the checks of its revision, and the reads of items. */
  reads: number;
  writtenBytes: number;
  /** The most records that were stored at once. */
  records: number;
}

/** What {@link handleEvents} does. */
export interface RoundPlan {
  readonly system: pul.ActorSystem;
  readonly backend: pul.EntityBackend;
  readonly storagePath?: string;
  readonly rounds: number;
  readonly eventsPerRound: number;
  /** Is called as the next round begins. */
  onRound(cost: RoundCost): void;
}

/** Sends a run events with ids, each once a step has handled the one before. */
export async function handleEvents(plan: RoundPlan): Promise<void> {
  const { system, backend, storagePath, rounds, eventsPerRound, onRound } = plan;
  const meter = new Meter();
  let onProgress = () => {};
  const progress = () =>
    new Promise<void>((resolve) => {
      onProgress = resolve;
    });
  await using Tally = pul.workflow("tally", async (run, total: number) => {
    if (total > 0) onRound(meter.take());
    if (total === rounds * eventsPerRound) return total;
    for (let count = 0; count < eventsPerRound; count++) {
      const index = await run.waitFor<number>("add");
      assert.equal(index, total);
      total = await run.step("add", () => {
        onProgress();
        return index + 1;
      });
    }
    return run.continueWith(total);
  }, {
    system,
    version: 1,
    ...(storagePath && { storagePath }),
    backend: async (opening) => meter.watch(await backend(opening)),
  });
  const run = Tally.at("r");
  await run.start(0);
  const result = run.result();
  for (let index = 0; index < rounds * eventsPerRound; index++) {
    const handled = progress();
    await run.send("add", index, { id: String(index).padStart(9, "0") });
    await handled;
  }
  assert.equal(await result, rounds * eventsPerRound);
}

class Meter {
  #cost: RoundCost = { writes: 0, reads: 0, writtenBytes: 0, records: 0 };
  /** The indexes of the stored records. The run has no output. */
  readonly #stored = new Set<number | string>();

  /** The cost since the last call. */
  take(): RoundCost {
    const cost = this.#cost;
    this.#cost = { writes: 0, reads: 0, writtenBytes: 0, records: 0 };
    return cost;
  }

  /** Makes a storage report to this meter. */
  watch(storage: pul.EntityStorage): pul.EntityStorage {
    const commit = storage.commit!.bind(storage);
    storage.commit = (key, record, expected) => {
      this.#onCommit(record.bytes, record.changes);
      return commit(key, record, expected);
    };
    for (const method of ["load", "revision", "readItems"] as const) {
      const read = storage[method]!;
      Reflect.set(storage, method, (...args: unknown[]) => {
        this.#cost.reads++;
        return Reflect.apply(read, storage, args);
      });
    }
    return storage;
  }

  #onCommit(record: Uint8Array, changes: readonly pul.ItemChange[]): void {
    this.#cost.writes++;
    this.#cost.writtenBytes += record.length;
    for (const change of changes) {
      if (change.kind === "trim") {
        for (let index = change.from; index < change.to; index++) this.#stored.delete(index);
      }
      if (change.kind !== "put") continue;
      this.#stored.add(change.key);
      this.#cost.writtenBytes += change.bytes.length;
    }
    this.#cost.records = Math.max(this.#cost.records, this.#stored.size);
  }
}
