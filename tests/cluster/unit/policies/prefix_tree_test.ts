/** How much of a text a tree knows, and what it forgets. */

import assert from "node:assert/strict";
import * as fc from "../../../tools/properties.ts";
import { PrefixTree } from "../../../../lib/actors/cluster/policies/prefix_tree.ts";
import { randomInteger, seededRandom } from "../../../../lib/base/platform/random.ts";
import { test } from "../../../harness.ts";

/** Short texts of few characters that share beginnings; some have half a surrogate pair. */
const text = fc.string({
  unit: fc.constantFrom("a", "b", "ab", "😀", "😁", "\ud83d", "\ude00"),
  maxLength: 8,
});
const texts = fc.array(text, { maxLength: 30 });

test("PrefixTree counts the characters that a stored text begins with", () => {
  const tree = treeOf(1_000, "hello world", "help", "");
  const cases: Readonly<Record<string, number>> = {
    "hello world": 11,
    "hello world!": 11,
    "hello": 5,
    "helsinki": 3,
    "help me": 4,
    "": 0,
    "x": 0,
  };
  for (const [asked, expected] of Object.entries(cases)) {
    assert.equal(tree.match(asked), expected, asked);
  }
  assert.equal(tree.chars, "hello world".length + 1, "shared beginnings count once");
  assert.equal(tree.pieces, 3, "hel, lo world and p");
});

test("PrefixTree finds the same as a search in all texts", async () => {
  await fc.assert(fc.property(texts, text, (inserted, asked) => {
    const tree = treeOf(10_000, ...inserted);
    const shared = inserted.map((one) => sharedLength(one, asked));
    assert.equal(tree.match(asked), wholeLength(asked, Math.max(0, ...shared)));
    assert.equal(tree.chars, beginnings(inserted).size);
    assert.ok(tree.pieces <= Math.min(tree.chars, 2 * inserted.length));
  }));
});

test("PrefixTree stays within its limit and forgets the least recently used texts", async () => {
  await fc.assert(
    fc.property(texts, fc.integer({ min: 1, max: 40 }), (inserted, maxChars) => {
      const tree = new PrefixTree(maxChars);
      inserted.forEach((one, index) => {
        tree.insert(one);
        assert.ok(tree.chars <= maxChars && tree.pieces <= tree.chars);
        const kept = recent(inserted.slice(0, index + 1), maxChars);
        assert.ok(tree.chars >= beginnings(kept).size);
        for (const each of kept) assert.equal(tree.match(each), each.length);
      });
    }),
    { numRuns: 300 },
  );
});

test("PrefixTree stores only the beginning of a text above its limit", () => {
  const tree = treeOf(10, "0123456789 and more");
  assert.equal(tree.match("0123456789 and more"), 10);
  assert.equal(tree.chars, 10);
  tree.insert("0123456789 and other things");
  assert.deepEqual([tree.chars, tree.pieces], [10, 1]);
});

test("PrefixTree.match does not mark a text as used", () => {
  const tree = treeOf(6, "aaa", "bbb");
  tree.match("aaa");
  tree.insert("ccc");
  assert.deepEqual(["aaa", "bbb", "ccc"].map((one) => tree.match(one)), [0, 3, 3]);
});

test("PrefixTree keeps a shared beginning as long as one of its texts is stored", () => {
  const tree = treeOf(10, "prefix-a", "prefix-b", "prefix-a", "xy");
  assert.equal(tree.match("prefix-a"), 8);
  assert.equal(tree.match("prefix-b"), 7, "its end was unused for longest");
  assert.equal(tree.chars, 10);
});

test("PrefixTree never counts half of a surrogate pair", () => {
  const tree = treeOf(1_000, "a😀b");
  assert.equal(tree.match("a😁b"), 1);
  assert.equal(tree.match("a😀c"), 3);
  assert.equal(tree.match("a\ud83d"), 2, "a lone half is a character of its own");
  tree.insert("a😁b");
  tree.insert("a😂b");
  for (const one of ["a😀b", "a😁b", "a😂b"]) assert.equal(tree.match(one), 4);
  assert.equal(treeOf(2, "a😀b").match("a😀b"), 1, "the bound cuts through the pair");
});

test("PrefixTree stores a growing text in one branch", () => {
  const tree = new PrefixTree(100_000);
  const whole = "turn ".repeat(400);
  for (let length = 1; length <= whole.length; length++) tree.insert(whole.slice(0, length));
  assert.deepEqual([tree.chars, tree.pieces], [whole.length, 1]);
});

test("PrefixTree stays within its limit over 10 000 texts", () => {
  const random = seededRandom(11);
  const tree = new PrefixTree(5_000);
  for (let number = 0; number < 10_000; number++) {
    const one = `system ${randomInteger(random, 20)} 😀 `.repeat(3) + `question ${number}`;
    tree.insert(one);
    assert.equal(tree.match(one), one.length);
    assert.ok(tree.chars <= 5_000);
  }
  assert.ok(tree.chars > 4_900, "and uses it");
  assert.ok(tree.pieces < tree.chars);
});

test("PrefixTree.fill is the number of characters, or the limit after it was full", () => {
  const tree = treeOf(10, "12345");
  assert.equal(tree.fill, 5);
  tree.insert("abcde");
  assert.equal(tree.fill, 10);
  tree.insert("x");
  assert.deepEqual([tree.chars, tree.fill], [6, 10]);
});

test("PrefixTree supports deep trees", () => {
  const tree = new PrefixTree(100_000);
  for (let depth = 0; depth < 1_000; depth++) tree.insert("a".repeat(depth) + "b");
  assert.equal(tree.match("a".repeat(999) + "b"), 1_000);
  assert.equal(tree.chars, 999 + 1_000);
  tree.insert("c".repeat(100_000));
  assert.deepEqual([tree.chars, tree.pieces], [100_000, 1], "all of it gave way");
});

function treeOf(maxChars: number, ...inserted: string[]): PrefixTree {
  const tree = new PrefixTree(maxChars);
  for (const one of inserted) tree.insert(one);
  return tree;
}

/** All beginnings of the texts, which is as many as an uncompressed tree has nodes. */
function beginnings(some: readonly string[]): Set<string> {
  const all = some.flatMap((one) => Array.from(one.split(""), (_, at) => one.slice(0, at + 1)));
  return new Set(all);
}

/** The most recent texts that fit into the limit together. */
function recent(inserted: readonly string[], maxChars: number): readonly string[] {
  let from = inserted.length;
  while (from > 0 && beginnings(inserted.slice(from - 1)).size <= maxChars) from--;
  const kept = inserted.slice(from);
  return kept.filter((one) => wholeLength(one, one.length) === one.length);
}

function sharedLength(one: string, other: string): number {
  let length = 0;
  while (length < Math.min(one.length, other.length) && one[length] === other[length]) length++;
  return length;
}

/** The length, reduced by one if it would split a surrogate pair. */
function wholeLength(one: string, length: number): number {
  const around = one.slice(Math.max(0, length - 1), length + 1);
  return length > 0 && /^[\ud800-\udbff][\udc00-\udfff]$/.test(around) ? length - 1 : length;
}
