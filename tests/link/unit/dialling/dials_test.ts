/** One dial for each node, and the number of messages that may wait for it. */

import assert from "node:assert/strict";
import { isPulsingError } from "../../../../lib/base/errors.ts";
import { resolveLimits } from "../../../../lib/base/limits.ts";
import type { Link } from "../../../../lib/actors/link/link.ts";
import { Dials } from "../../../../lib/actors/link/dialling/dials.ts";
import { test } from "../../../harness.ts";

const dialsFor = (maxPendingCalls: number) => new Dials(resolveLimits({ maxPendingCalls }));
const link = {} as Link; // never read

function places(dials: Dials, nodeId: string): number {
  for (let taken = 0;; taken++) {
    try {
      dials.wait(nodeId, "ask");
    } catch (error) {
      assert.ok(isPulsingError(error, "limit-exceeded") && error.retryable, String(error));
      assert.equal(error.nodeId, nodeId);
      return taken;
    }
  }
}

test("Dials: maxPendingCalls messages wait for one dial, the next is refused as retryable", () => {
  const dials = dialsFor(5);
  for (const nodeId of ["a", "b"]) dials.begin(nodeId, () => new Promise(() => {}));
  assert.equal(places(dials, "a"), 5);
  assert.equal(places(dials, "b"), 5, "each node has its own places");
  assert.equal(places(dials, "a"), 0);
});

test("Dials: without a dial nothing waits, and nothing is counted", () => {
  const dials = dialsFor(1);
  for (let n = 0; n < 10; n++) dials.wait("a", "ask");
  assert.equal(dials.get("a"), undefined);
});

for (const outcome of ["links", "fails"]) {
  test(`Dials: a dial that ${outcome} frees all places, after the messages that waited were sent`, async () => {
    const dials = dialsFor(3);
    const { promise, resolve, reject } = Promise.withResolvers<Link>();
    const opening = dials.begin("a", () => promise);
    assert.equal(dials.get("a"), opening);
    assert.equal(places(dials, "a"), 3);
    let isInProgress: boolean | undefined;
    const look = () => void (isInProgress = dials.get("a") !== undefined);
    const looked = opening.then(look, () => {});
    if (outcome === "links") resolve(link);
    else reject(new Error("nobody there"));
    await looked;
    await Promise.resolve();
    assert.equal(isInProgress, outcome === "links" ? true : undefined);
    assert.equal(dials.get("a"), undefined);
    dials.begin("a", () => new Promise(() => {}));
    assert.equal(places(dials, "a"), 3);
  });
}

test("Dials: a dial that throws at once is a rejection", async () => {
  const opening = dialsFor(1).begin("a", () => {
    throw new RangeError("no such address");
  });
  await assert.rejects(opening, RangeError);
});
