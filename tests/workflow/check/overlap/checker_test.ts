/** The referee of `overlap` finds a wrong value of that option, and faults that are planted. */

import { ConcurrencyLimiter } from "../../../../lib/services/workflow/limits/concurrency_limiter.ts";
import { RunSlot } from "../../../../lib/services/workflow/limits/run_slot.ts";
import { SlotTable } from "../../../../lib/services/workflow/limits/slot_table.ts";
import type { RunTicketChange } from "../../../../lib/services/workflow/limits/tickets.ts";
import { RunController } from "../../../../lib/services/workflow/run/run_controller.ts";
import { findIn, replaced } from "../../../entity/check/planting.ts";
import { simulatorTest } from "../../../harness.ts";
import { underFaults } from "../../../robustness/simulation/entity_scenarios.ts";
import type { Mode } from "./referee.ts";
import { syncs } from "./syncs.ts";

/** The value whose promises are checked, the value that is given, and what that breaks. */
const MIXED_UP = [
  ["wait", "allow", "no two runs of a key overlap"],
  ["wait", "allow", "runs begin in the order of their starts"],
  ["wait", "latest", '"wait" cancels no run'],
  ["skip", "wait", '"skip" skips beside an open run'],
  ["latest", "wait", '"latest" cancels the runs that have not begun'],
  ["replace", "latest", "every run ends"],
  ["latest", "replace", "a run that is left out has run no code"],
  ["latest", "skip", '"latest" never loses the last request'],
] as const;

/** Each changes a class of the runtime until its result is disposed. */
const PLANTED: Readonly<Record<string, readonly [Mode, promise: string, () => Disposable]>> = {
  "a start that answers before it has its place": [
    "wait",
    "runs begin in the order of their starts",
    () => replaced(RunSlot.prototype, "tell", () => Promise.resolve()),
  ],
  "an ended run that still claims its key": [
    "skip",
    '"skip" skips only beside an open run',
    () => replaced(RunController.prototype, "hasClaim", () => Promise.resolve(true)),
  ],
  "a late copy that is taken for a later run": [
    "replace",
    '"replace" cancels only for a later run',
    () => {
      const { change } = ConcurrencyLimiter.prototype;
      const planted = new DisposableStack();
      const requests: RunTicketChange[] = [];
      planted.use(replaced(RunController.prototype, "hasClaim", () => Promise.resolve(true)));
      planted.use(replaced(ConcurrencyLimiter.prototype, "change", function (this: unknown, all) {
        const late = requests.splice(0, requests.length - 5);
        requests.push(...all.filter(({ kind }) => kind === "request"));
        return change.call(this, [...all, ...late]).then((answers) => answers.slice(0, all.length));
      }));
      return planted;
    },
  ],
  "a limiter that grants a slot too many": ["wait", '"total" is not exceeded', () => {
    const { grant } = SlotTable.prototype;
    return replaced(SlotTable.prototype, "grant", function (this: SlotTable, total) {
      return grant.call(this, total + 1);
    });
  }],
  "a slot that no returned ticket frees": ["wait", "every run ends", () => {
    const { apply } = SlotTable.prototype;
    return replaced(SlotTable.prototype, "apply", function (this: SlotTable, changes) {
      return apply.call(this, changes.filter(({ kind }) => kind === "request"));
    });
  }],
};

for (const [mode, given, promise] of MIXED_UP) {
  simulatorTest(`the simulation finds that "${given}" breaks: ${promise}`, async () => {
    await find(promise, mode, given);
  });
}

for (const [fault, [mode, promise, plant]] of Object.entries(PLANTED)) {
  simulatorTest(`the simulation of overlap finds ${fault}`, async () => {
    using _ = plant();
    await find(promise, mode, mode);
  });
}

function find(promise: string, mode: Mode, given: Mode | "allow"): Promise<void> {
  return findIn(
    new RegExp(`^${promise}`),
    (trial) => underFaults(trial, syncs(trial, mode, given)),
  );
}
