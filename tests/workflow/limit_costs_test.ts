/** What `concurrency` asks of the storage, and what it does about instances that are outdated. */

import assert from "node:assert/strict";
import type * as pul from "../../mod.ts";
import { SLOTS_KEY } from "../../lib/services/entity/key.ts";
import { MemoryStorage } from "../../lib/services/entity/storage/memory_storage.ts";
import { test } from "../harness.ts";
import { pause, Rig } from "./rig.ts";

const LIMITER = JSON.stringify(SLOTS_KEY);

/** Notes the checks and the reads of items, as `"check <key>"` and `"read <key>"`. */
function watchedStorage() {
  const records = new MemoryStorage();
  const requests: string[] = [];
  const storage: pul.EntityStorage = {
    load: (key) => records.load(key),
    store: (...write) => records.store(...write),
    commit: (...write) => records.commit(...write),
    revision(key) {
      requests.push(`check ${key}`);
      return records.revision(key);
    },
    readItems(key, query) {
      requests.push(`read ${key}`);
      return records.readItems(key, query);
    },
    due: (until) => records.due(until),
    count: () => records.count(),
    close() {},
  };
  /** Gives a record a new revision, as a write of another replica does. */
  const overtake = (key: string) => {
    const { bytes, revision } = records.load(key)!;
    const dueAt = records.due(Infinity).find((due) => due.key === key)?.dueAt;
    records.commit(key, { bytes, dueAt, changes: [] }, revision);
  };
  return { requests, overtake, backend: () => storage };
}

/** Runs of 100 ms, one at a time. */
async function startSingle(backend: pul.EntityBackend) {
  const begun: unknown[] = [];
  const body = (run: pul.WorkflowContext) =>
    run.step("work", async () => {
      begun.push(run.id);
      await pause(100);
    });
  return { begun, rig: await Rig.start(body, { backend, concurrency: { total: 1 } }) };
}

test("queuing, granting and returning slots takes only writes while the queue is short", async () => {
  const { requests, backend } = watchedStorage();
  const { rig, begun } = await startSingle(backend);
  await using _ = rig;
  await rig.at("first").start();
  await rig.at("first").result();
  await rig.cluster.advance(50);
  requests.length = 0;
  for (const id of ["a", "b", "c"]) await rig.at(id).start();
  await rig.cluster.advance(900);
  assert.deepEqual(begun, ["first", "a", "b", "c"]);
  assert.deepEqual(requests, []);
});

test("the result of a limited run is not read back", async () => {
  const { requests, backend } = watchedStorage();
  const { rig } = await startSingle(backend);
  await using _ = rig;
  await rig.at("a").start();
  await rig.cluster.advance(500);
  requests.length = 0;
  await rig.at("a").result();
  assert.deepEqual(requests, ['check "a"']);
});

test("an outdated limiter or queued run loses neither a ticket nor a grant, nor the order", async () => {
  const { overtake, backend } = watchedStorage();
  const { rig, begun } = await startSingle(backend);
  await using _ = rig;
  for (const id of ["a", "b", "c"]) await rig.at(id).start();
  await rig.cluster.advance(20);
  overtake(LIMITER);
  overtake('"b"');
  await rig.at("d").start();
  await rig.cluster.advance(2_000);
  assert.deepEqual(begun, ["a", "b", "c", "d"]);
  assert.deepEqual(rig.warnings, []);
});
