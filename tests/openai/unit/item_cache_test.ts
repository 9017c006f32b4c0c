import assert from "node:assert/strict";
import { ItemCache } from "../../../lib/openai/responses/item_cache.ts";
import { test } from "../../harness.ts";

/** Items have 100 characters as JSON, and the first letter of their id is their user. */
function cacheWith(maxCachedChars: number, maxCachedCharsPerUser: number) {
  const cache = new ItemCache({ maxCachedChars, maxCachedCharsPerUser });
  return {
    add(ids: string, length = 79) {
      for (const id of ids.split(" ")) cache.add(id[0], { id, ...{ text: "x".repeat(length) } });
    },
    kept: (ids: string) => ids.split(" ").filter((id) => cache.get(id[0], id)).join(" "),
  };
}

test("ItemCache takes the least recently used items from a user who exceeds the own bound", () => {
  const { add, kept } = cacheWith(1_000, 250);
  add("b1 a1 a2");
  kept("a1");
  add("a3");
  add("a4", 300);
  assert.equal(kept("a1 a2 a3 a4 b1"), "a1 a3 b1");
});

test("ItemCache takes items from the user who has been away longest when it is full", () => {
  const { add, kept } = cacheWith(350, 250);
  add("a1 b1 a2 c1");
  assert.equal(kept("a1 a2 b1 c1"), "a1 a2 c1");
  for (let round = 0; round < 100; round++) add("d1 e1 f1 g1");
  assert.equal(kept("a1 a2 c1 d1 e1 f1 g1"), "e1 f1 g1");
});
