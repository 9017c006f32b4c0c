import assert from "node:assert/strict";
import { isId } from "../../../lib/base/address.ts";
import { seededRandom } from "../../../lib/base/platform/random.ts";
import {
  MAX_WORKERS,
  newActorId,
  newNodePrefix,
  placedPrefix,
  workerId,
  workerIdIn,
} from "../../../lib/actors/worker/worker_id.ts";
import { test } from "../../harness.ts";

test("worker_id: an actor id names the worker that has spawned it, and is an id like any other", () => {
  const random = seededRandom(1);
  const node = newNodePrefix(random);
  for (const serial of [1, 2, 300, MAX_WORKERS]) {
    const worker = workerId(node, serial);
    const id = newActorId(worker, random);
    assert.ok(isId(id), id);
    assert.equal(workerIdIn(id, worker), worker);
    assert.equal(workerIdIn(id, node), worker);
    assert.equal(placedPrefix(worker), workerId(node, 0));
    assert.notEqual(newActorId(worker, random), id);
  }
});

test("worker_id: an actor id of another node names no worker of this one", () => {
  const random = seededRandom(2);
  const [one, other] = [newNodePrefix(random), newNodePrefix(random)];
  assert.equal(workerIdIn(newActorId(workerId(one, 1), random), workerId(other, 1)), undefined);
});
