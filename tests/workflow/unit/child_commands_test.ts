import assert from "node:assert/strict";
import {
  type ChildCommand,
  decideCommand,
  type ExistingRun,
} from "../../../lib/services/workflow/children/child_commands.ts";
import { test } from "../../harness.ts";

const ID = { uid: "parent", step: "ask#1", birth: 3, round: 9 };
const COMMAND = {
  ...ID,
  parent: { workflow: "team", id: "7" },
  wasCancelled: true,
  args: new Uint8Array(),
  priority: 0,
  user: undefined,
  traceparent: undefined,
};
const LINK = { ...ID, round: 3, isReported: false };
const RUNNING: ExistingRun = {
  state: "running",
  link: LINK,
  hasEnded: false,
  hasUnsent: false,
  canContinue: false,
  cancelledForMs: undefined,
};
const DONE = { state: "done", hasEnded: true } as const;
const FAILED = { state: "failed", hasEnded: true } as const;
const CANCELLED = { state: "cancelled", hasEnded: true } as const;
const FORGOTTEN = { link: { ...LINK, birth: 1 } };
const FOREIGN = { link: { ...LINK, uid: "earlier parent" } };

const CASES: [
  string,
  Partial<ExistingRun>,
  ChildCommand["wish"],
  ReturnType<typeof decideCommand>,
][] = [
  ["a free id", { state: "not-started", link: undefined }, "run", "start"],
  ["a free id", { state: "not-started", link: undefined }, "cancel", "start"],
  ["a run that is no child", { ...DONE, link: undefined }, "run", "refuse"],
  ["the running child", {}, "run", "adopt"],
  ["the finished child", DONE, "run", "adopt"],
  ["the failed child", FAILED, "run", "retry"],
  ["the failed child", FAILED, "forceRun", "retry"],
  ["the failed child", FAILED, "cancel", "adopt"],
  ["the cancelled child", CANCELLED, "forceCancel", "adopt"],
  ["the cancelled child", CANCELLED, "run", "replace"],
  ["the cancelled child with messages", { ...CANCELLED, hasUnsent: true }, "run", "wait"],
  ["the cancelled child without a clean-up", { ...CANCELLED, canContinue: true }, "run", "retry"],
  [
    "a forgotten child without a clean-up",
    { ...FORGOTTEN, ...CANCELLED, canContinue: true },
    "run",
    "replace",
  ],
  ["the child that is cleaning up", { cancelledForMs: 0 }, "run", "evict"],
  ["a forgotten child that runs", FORGOTTEN, "run", "evict"],
  ["a forgotten child that has failed", { ...FORGOTTEN, ...FAILED }, "run", "replace"],
  ["another's running child", FOREIGN, "run", "refuse"],
  ["another's finished child", { ...FOREIGN, ...DONE }, "run", "replace"],
  ["another's child in its clean-up", { ...FOREIGN, cancelledForMs: 9_999 }, "run", "wait"],
  [
    "another's child 10 s after its cancel",
    { ...FOREIGN, cancelledForMs: 10_000 },
    "run",
    "refuse",
  ],
];

for (const [what, existing, wish, expected] of CASES) {
  test(`decideCommand answers "${wish}" for ${what} with "${expected}"`, () => {
    assert.equal(decideCommand({ ...COMMAND, wish }, { ...RUNNING, ...existing }), expected);
  });
}
