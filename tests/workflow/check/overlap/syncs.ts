/** Runs that take turns on their keys, as a subject of the simulation. */

import * as pul from "../../../../mod.ts";
import { hostOf } from "../../../../lib/actors/node/services/service_host.ts";
import { SLOTS_KEY } from "../../../../lib/services/entity/key.ts";
import { RecordCodec } from "../../../../lib/services/entity/storage/record_codec.ts";
import type { JournalRecord } from "../../../../lib/services/workflow/journal/journal_records.ts";
import type { RunSummary } from "../../../../lib/services/workflow/run/run_fields.ts";
import type { Watcher } from "../../../entity/check/simulated_storage.ts";
import type { Subject } from "../../../entity/check/subjects.ts";
import type { Trial } from "../../../robustness/simulation/trial.ts";
import { type Mode, Referee } from "./referee.ts";
import { sync, WORKFLOW } from "./sync.ts";
import { SyncCallers } from "./sync_callers.ts";

const codec = new RecordCodec({ attach() {}, detach: () => undefined });

/** What has to happen in a long series. */
export function casesOf(mode: Mode): string[] {
  const kinds = ["sleep", "wait", "backoff", "cancel", "lost"];
  return [
    "a start while another run has the key",
    "a status that names the run with the key",
    "a retry of a child",
    ...mode === "wait" || mode === "skip" ? ["a retry behind another run"] : [], // others refuse it
    "a pause of the run that has the key",
    ...kinds.map((kind) => `a queue behind a record "${kind}"`),
    ...mode === "wait" ? [] : ["a run that the runtime cancels"],
    ...mode !== "replace" ? [] : [
      "a cancel of the run that has the key",
      "a run that only its replacement ends",
      "a retried run that is replaced",
    ],
  ];
}

/**
 * @param mode Whose promises are checked.
 * @param overlap What the workflow is given. Another value than `mode` has to break them.
 */
export function syncs(trial: Trial, mode: Mode, overlap: Mode | "allow" = mode): Subject {
  const total = trial.pick([1, 2, Infinity]);
  const cases = casesOf(mode);
  const referee = new Referee(mode, total, (name) => cases.includes(name) && trial.reach(name));
  const timers = new Set<string>();
  const watcher: Watcher = (key, { bytes, dueAt, changes = [] }) => {
    if (dueAt === undefined) timers.delete(key);
    else timers.add(key);
    if (key.includes(SLOTS_KEY)) return;
    const { state, paused } = codec.decode(codec.fromRecord(bytes, key).state) as RunSummary;
    const items = changes.flatMap((one) => one.kind === "put" ? [codec.decode(one.bytes)] : []);
    const records = items.filter((item) => "at" in Object(item)) as JournalRecord[]; // no output
    const isPaused = paused !== undefined;
    referee.onCommit(referee.run(JSON.parse(key)), { state, isPaused, records });
  };
  watcher.onDelete = (key) => timers.delete(key);
  return {
    name: `workflow-${WORKFLOW}`,
    Callers: class extends SyncCallers {
      readonly referee = referee;
      readonly timers = timers;
    },
    hasOutages: true,
    maxSkewMs: trial.pick([0, 1_000]),
    declare(options) {
      const key = (_id: pul.EntityKey, key: string) => key;
      const concurrency = { key, perKey: 1, total, ...overlap !== "allow" && { overlap } };
      const body = sync(referee, hostOf(options.system!).clock);
      // No promise of an overlap depends on priorities. Most runs of a key differ in theirs.
      const priority = (id: pul.EntityKey) => Number(`${id}`.match(/-(\d+)/)?.[1]) % 3;
      pul.workflow(WORKFLOW, body, { ...options, concurrency, priority, version: 1 });
    },
    watcher,
  };
}
