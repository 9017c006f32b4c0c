import assert from "node:assert/strict";
import { FairShares } from "../../../lib/services/workflow/limits/fair_shares.ts";
import { test } from "../../harness.ts";

/** Each letter is one run of the key with that name. */
const CASES: Record<string, { held?: string; queued: string; limit?: number; grants: string }> = {
  "grants nothing without a queue": { held: "a", queued: "", grants: "" },
  "lets keys take turns": { queued: "aaabbc", grants: "abcaba" },
  "prefers the key with the fewest slots": { held: "aa", queued: "abbb", grants: "bbab" },
  "keeps the place of a key that queues more runs": { queued: "aba", grants: "aba" },
  "stops at the limit of each key": { held: "a", queued: "aabbb", limit: 2, grants: "bab" },
  "holds back a key whose limit is 0": { queued: "a", limit: 0, grants: "" },
};

for (const [rule, { held = "", queued, limit = Infinity, grants }] of Object.entries(CASES)) {
  test(`FairShares ${rule}, also after it is loaded again`, () => {
    const shares = new FairShares(() => limit, []);
    for (const key of held) shares.add(key, { held: 1 });
    for (const key of queued) shares.add(key, { queued: 1 });
    const stored = structuredClone(shares.takeChanged()).reverse();
    assert.deepEqual(shares.takeChanged(), []);
    for (const one of [shares, new FairShares(() => limit, stored)]) {
      assert.equal(grantAll(one), grants);
      assert.equal(one.held, held.length + grants.length);
      assert.equal(one.queued, queued.length - grants.length);
    }
  });
}

test("FairShares serves a full key when it returns a slot, or its raised limit is read", () => {
  let limit = 1;
  const shares = new FairShares(() => limit, [{ key: "a", held: 1, queued: 5, turn: 1 }]);
  shares.add("a", { held: -1 });
  assert.equal(grantAll(shares), "a");
  limit = 3;
  assert.equal(grantAll(shares), "");
  shares.reconsider();
  assert.equal(grantAll(shares), "aa");
});

function grantAll(shares: FairShares): string {
  const key = shares.grantNext();
  return key === undefined ? "" : key + grantAll(shares);
}
