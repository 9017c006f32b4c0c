/**
 * Runs that end in every way, and the runs of their `onEnd`, as a subject of the simulation. The
 * check compares the ends that the storage has accepted with the starts that it has accepted.
 */

import * as pul from "../../../mod.ts";
import { RecordCodec } from "../../../lib/services/entity/storage/record_codec.ts";
import type { JournalRecord } from "../../../lib/services/workflow/journal/journal_records.ts";
import { isOpen, type RunSummary } from "../../../lib/services/workflow/run/run_fields.ts";
import { type Call, Callers, IN_BACKOFF } from "../../entity/check/callers.ts";
import type { Watcher } from "../../entity/check/simulated_storage.ts";
import type { Subject } from "../../entity/check/subjects.ts";
import type { Trial } from "../../robustness/simulation/trial.ts";

const PLANS = ["succeed", "fail", "wait"] as const;
const METHODS = [...PLANS, "fail", "retry", "retry", "cancel", "delete", "delete"] as const;
type Method = (typeof METHODS)[number];

/** What has to happen in a long series. */
export const HOOK_CASES: readonly string[] = [
  "done",
  "failed",
  "cancelled",
  "deleted",
  "two unsent ends",
];

const codec = new RecordCodec({ attach() {}, detach: () => undefined });

async function job(run: pul.WorkflowContext, plan: Method): Promise<void> {
  await run.sleep("nap", { afterMs: 100 });
  if (plan === "wait") await run.waitFor("never");
  if (plan === "fail") throw new pul.PulsingBusinessError(1, "as planned");
}

export function hooks(trial: Trial): Subject {
  const hookKeepMs = trial.pick([0, 0, Infinity]);
  const keepMs = trial.pick([0, 2_000, Infinity]);
  const isOrdered = trial.pick([true, false]);
  /** By the key of a run: its ends, and the ends that its hooks were started for. */
  const ends = new Map<string, string[]>();
  const starts = new Map<string, string[]>();
  const stored = new Map<string, RunSummary>();
  const broken: string[] = [];

  const watcher: Watcher = (key, { bytes, changes = [] }) => {
    if (key.includes("$pulsing")) return;
    const summary = codec.decode(codec.fromRecord(bytes, key).state) as RunSummary;
    stored.set(key, summary);
    if ((summary.unsentEnds?.length ?? 0) > 1) trial.reach("two unsent ends");
    for (const change of changes) {
      if (change.kind !== "put") continue;
      const record = codec.decode(change.bytes) as JournalRecord;
      if (summary.hookOf === undefined && record.kind === "end") {
        const isDeleted = record.state === "cancelled" && summary.deletion !== undefined;
        ends.getOrInsert(key, []).push(`${isDeleted ? "deleted" : record.state} ${record.at}`);
      } else if (summary.hookOf !== undefined && record.kind === "start") {
        const [{ id, state, endedAt }] = codec.decode(record.args) as [pul.RunEnd];
        starts.getOrInsert(JSON.stringify(id), []).push(`${state} ${endedAt}`);
        trial.reach(state);
      }
    }
  };
  watcher.onDelete = (key) => {
    const summary = stored.get(key);
    if (summary && isOpen(summary)) broken.push(`${key} was deleted without an end`);
    stored.delete(key);
  };

  class HookCallers extends Callers<Method> {
    draw(): Method {
      return this.draws.pick(METHODS);
    }

    send({ key, method }: Call<Method, unknown>, system: pul.ActorSystem): Promise<unknown> {
      const run = pul.workflow("job").at(key, { system }).$with({ timeoutMs: this.deadlineMs });
      if (method === "delete") return run.$delete();
      return method === "retry" || method === "cancel" ? run[method]() : run.start(method);
    }

    violations(): Promise<string[]> {
      const unequal = this.keys.map((key) => JSON.stringify(key))
        .filter((key) => `${ends.get(key)}` !== `${starts.get(key)}`)
        .map((key) => `${key} has ended as ${ends.get(key)}, but its hooks got ${starts.get(key)}`);
      const left = [...stored]
        .filter(([, one]) => one.hookOf && (isOpen(one) || hookKeepMs === 0))
        .map(([key, { state }]) => `the hook ${key} is still ${state}, or ${IN_BACKOFF}`);
      return Promise.resolve([...broken, ...unequal, ...left]);
    }
  }

  return {
    name: "workflow-job",
    Callers: HookCallers,
    hasOutages: true,
    maxSkewMs: trial.pick([0, 1_000]),
    watcher,
    declare(options) {
      const key = (_id: pul.EntityKey, end: pul.RunEnd) => String(end.id);
      const onEnd = pul.workflow("hook", (run, _end: pul.RunEnd) => run.step("note", () => {}), {
        ...options,
        keepMs: hookKeepMs,
        ...(isOrdered && { concurrency: { key, perKey: 1, overlap: "wait" } }),
      });
      pul.workflow("job", job, { ...options, keepMs, onEnd });
    },
  };
}
