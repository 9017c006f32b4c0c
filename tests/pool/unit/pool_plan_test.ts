/** On which nodes the members of a pool start. */

import assert from "node:assert/strict";
import { planStarts } from "../../../lib/actors/pool/pool_plan.ts";
import { test } from "../../harness.ts";

/** Each member is the name of its node, or "-" if it is missing. A "*" means that it can move. */
const CASES = [
  ["missing members are spread out", "fixed", "- - - - -", { a: 1, b: 8 }, "0a 1b 2a 3b 4a"],
  ["a missing member goes to the emptiest node", "fixed", "a - a b", { a: 1, b: 1 }, "1b"],
  ["the first members never move", "fixed", "a a", { a: 1, b: 1 }, ""],
  ["replacements move until the spread is even", "fixed", "a* a* a* a* a", { a: 1, b: 1 }, "3b 2b"],
  ["without a node nothing starts", "growing", "- a", {}, ""],
  ["each node gets its share", "growing", "", { a: 1, b: 2 }, "0a 1b 2b"],
  ["a lost member is replaced also beyond a share", "growing", "a -", { a: 1 }, "1a"],
  ["a new node takes a surplus before the pool grows", "growing", "a* a", { a: 1, b: 2 }, "0b 2b"],
  ["room is kept for a surplus that still starts", "growing", "a a", { a: 1, b: 1 }, ""],
  ["a node that is set aside keeps its members", "growing", "a* a*", { b: 1 }, "2b"],
] as const;

for (const [rule, sizing, given, shares, expected] of CASES) {
  test(`planStarts: ${rule}`, () => {
    const members = given.split(" ").filter(Boolean).map((member, index) => ({
      index,
      nodeId: member === "-" ? undefined : member[0],
      canMove: member.endsWith("*"),
    }));
    const starts = planStarts(members, new Map(Object.entries(shares)), sizing);
    assert.equal(starts.map(({ index, nodeId }) => index + nodeId).join(" "), expected);
  });
}
