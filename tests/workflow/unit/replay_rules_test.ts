import assert from "node:assert/strict";
import {
  decideUnasked,
  isPastRecords,
  type UnaskedFacts,
} from "../../../lib/workflow/execution/replay_rules.ts";
import { test } from "../../harness.ts";

const OPEN = { kind: "step", end: undefined, isSkipped: false } as const;
const DONE = { ...OPEN, end: { kind: "done", at: 0, index: 2 } } as const;
const FACTS = { retry: undefined, cancel: undefined, hasAttempt: false };
const MOMENTS = ["past-records", "return", "failure"] as const;

/** The last column has the decision at each of the moments. */
const CASES: [string, Parameters<typeof decideUnasked>[0], Partial<UnaskedFacts>, string][] = [
  ["an open step", OPEN, {}, "skip, keep, keep"],
  ["an open wait after a retry", { ...OPEN, kind: "wait" }, { retry: "usual" }, "skip, keep, keep"],
  ["a running step", OPEN, { hasAttempt: true }, "keep, keep, keep"],
  ["a finished step", DONE, {}, "keep, keep, skip"],
  ["a finished step after a retry", DONE, { retry: "usual" }, "refuse, refuse, keep"],
  ["a finished step after a forced retry", DONE, { retry: "forced" }, "forget, forget, keep"],
  ["a finished step after a cancel", DONE, { retry: "usual", cancel: "asked" }, "keep, keep, keep"],
  ["a finished child", { ...DONE, kind: "child" }, { retry: "usual" }, "refuse, refuse, keep"],
  ["a finished sleep", { ...DONE, kind: "sleep" }, { retry: "usual" }, "keep, keep, keep"],
  ["a skipped step", { ...DONE, isSkipped: true }, { retry: "usual" }, "keep, keep, keep"],
];

for (const [what, entry, facts, expected] of CASES) {
  test(`decideUnasked answers "${expected}" for ${what}`, () => {
    const decisions = MOMENTS.map((moment) => decideUnasked(entry, { ...FACTS, ...facts, moment }));
    assert.equal(decisions.join(", "), expected);
  });
}

test("a replay is past its records at its first open entry, and after a retry at new work", () => {
  const cases = [
    [undefined, { hasPending: false, hasNewWork: false }, false],
    [undefined, { hasPending: true, hasNewWork: false }, true],
    ["usual", { hasPending: true, hasNewWork: false }, false],
    ["forced", { hasPending: true, hasNewWork: false }, false],
    ["usual", { hasPending: true, hasNewWork: true }, true],
  ] as const;
  for (const [retry, progress, expected] of cases) {
    assert.equal(isPastRecords({ retry }, progress), expected);
  }
});
