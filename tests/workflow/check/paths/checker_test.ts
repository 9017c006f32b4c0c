/** The checker of forking paths finds each mix-up when the rule that prevents it is taken out. */

import { findIn } from "../../../entity/check/planting.ts";
import { simulatorTest } from "../../../harness.ts";
import { afterApplied, forcingRetriesFrom, leavingStale } from "../journal_planting.ts";
import { onForkingPaths } from "./paths.ts";

const MIXED_UP = /^each call gets its own result/;

/** Each changes a class of the runtime until its result is disposed. */
const PLANTED: Readonly<Record<string, readonly [promise: RegExp, () => Disposable]>> = {
  "a stale step without a key": [MIXED_UP, () => leavingStale(/^counted \d step#/)],
  "a stale child without a key": [MIXED_UP, () => leavingStale(/^counted \d child#/)],
  "a stale step of an agent in an item": [MIXED_UP, () => leavingStale(/^own \d agent tool#/)],
  "a retry that repeats work without force": [/^no finished work/, forcingRetriesFrom],
  "a kept step that a later retry judges by its old position": [
    /^each retry needs its own keep/,
    () =>
      afterApplied(({ entries }, record) => {
        if (record.kind === "retaken") entries.get(record.step)!.retakenIndex = undefined;
      }),
  ],
};

for (const [fault, [promise, plant]] of Object.entries(PLANTED)) {
  simulatorTest(`the simulation of forking paths finds ${fault}`, async () => {
    using _ = plant();
    await findIn(promise, onForkingPaths, 200);
  });
}
