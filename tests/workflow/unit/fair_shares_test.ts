import assert from "node:assert/strict";
import { FairShares, nameOfShare } from "../../../lib/services/workflow/limits/fair_shares.ts";
import { test } from "../../harness.ts";

/** Each letter is one run of the key with that name, and a digit after it is its priority. */
const CASES: Record<string, { held?: string; queued: string; limit?: number; grants: string }> = {
  "grants nothing without a queue": { held: "a", queued: "", grants: "" },
  "lets keys take turns": { queued: "aaabbc", grants: "abcaba" },
  "prefers the key with the fewest slots": { held: "aa", queued: "abbb", grants: "bbab" },
  "keeps the place of a key that queues more runs": { queued: "aba", grants: "aba" },
  "stops at the limit of each key": { held: "a", queued: "aabbb", limit: 2, grants: "bab" },
  "holds back a key whose limit is 0": { queued: "a", limit: 0, grants: "" },
  "serves the highest priority first": { queued: "aab1c9a5", grants: "c9a5b1aa" },
  "lets keys take turns within a priority": { queued: "ca5a5a5b5b5", grants: "a5b5a5b5a5c" },
  "puts a priority before the fewest slots": { held: "a1a1", queued: "ba1", grants: "a1b" },
  "keeps a key's place while its urgent runs are served": { queued: "aba9a9", grants: "a9a9ab" },
  "counts all priorities against a limit": { held: "a", queued: "aa5a9b", limit: 2, grants: "a9b" },
  "lets no priority pass a full key's limit": { held: "a", queued: "a9b", limit: 1, grants: "b" },
};

for (const [rule, { held = "", queued, limit = Infinity, grants }] of Object.entries(CASES)) {
  test(`FairShares ${rule}, also after it is loaded again`, () => {
    const shares = new FairShares(() => limit, []);
    for (const { key, priority } of runsOf(held)) shares.add(key, { held: 1, priority });
    for (const { key, priority } of runsOf(queued)) shares.add(key, { queued: 1, priority });
    const stored = structuredClone(shares.takeChanged()).reverse();
    assert.deepEqual(shares.takeChanged(), []);
    for (const one of [shares, new FairShares(() => limit, stored)]) {
      assert.equal(grantAll(one), grants);
      assert.equal(one.held, runsOf(held + grants).length);
      assert.equal(one.queued, runsOf(queued).length - runsOf(grants).length);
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

test("FairShares serves all priorities of a full key when one of them returns a slot", () => {
  const shares = new FairShares(() => 1, []);
  for (const priority of [0, 5, 9]) shares.add("a", { queued: 1, priority });
  for (const [priority, granted] of [[9, "a9"], [5, "a5"], [0, "a"]] as const) {
    assert.equal(grantAll(shares), granted);
    shares.add("a", { held: -1, priority });
  }
  assert.deepEqual(shares.keys, []);
});

test("FairShares serves the highest priority of a key whose limit was raised while it was full", () => {
  let limit = 1;
  const shares = new FairShares(() => limit, [{ key: "a", held: 1, queued: 0, turn: 1 }]);
  shares.add("a", { queued: 1, priority: 9 });
  assert.equal(grantAll(shares), "");
  limit = 2;
  shares.add("a", { queued: 1 });
  assert.equal(grantAll(shares), "a9");
});

test("FairShares reads a limit once for each turn, however many keys wait", () => {
  let reads = 0;
  const shares = new FairShares(() => ++reads, []);
  for (let key = 0; key < 10_000; key++) shares.add(`${key}`, { queued: 2 });
  for (let turn = 0; turn < 20_000; turn++) {
    const { key } = shares.grantNext()!;
    assert.equal(key, `${turn % 10_000}`);
    shares.add(key, { held: -1 });
  }
  assert.equal(reads, 20_000);
});

test("FairShares lets the keys of a group take turns as one, also after it is loaded again", () => {
  const shares = new FairShares(() => 1, []);
  for (const key of "abcdxy") shares.add(key, { queued: 1, group: key < "x" ? "big" : "small" });
  shares.add("p", { queued: 1 });
  shares.add("u", { queued: 1, group: "big", priority: 5 });
  const stored = structuredClone(shares.takeChanged());
  for (const one of [shares, new FairShares(() => 1, stored)]) {
    assert.equal(grantAll(one), "u5axpbycd");
    for (const key of "xy") one.add(key, { held: -1 });
    one.add("e", { queued: 1, group: "big" });
    one.add("z", { queued: 1, group: "small" });
    assert.equal(grantAll(one), "ze");
  }
});

test("a share without a priority is stored under the name that it had before priorities", () => {
  const share = { key: "a/1", held: 0, queued: 1, turn: 1 };
  assert.equal(nameOfShare(share), 'share/"a/1"');
  assert.equal(nameOfShare({ ...share, priority: 7 }), 'share/"a/1"/7');
});

function runsOf(text: string): { key: string; priority: number }[] {
  const runs = text.matchAll(/([a-z])(\d?)/g);
  return Array.from(runs, ([, key, priority]) => ({ key: key!, priority: Number(priority) }));
}

function grantAll(shares: FairShares): string {
  const share = shares.grantNext();
  return share === undefined ? "" : `${share.key}${share.priority ?? ""}${grantAll(shares)}`;
}
