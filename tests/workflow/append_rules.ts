/** The rule of a run's writes between two steps, which holds on every backend. */

import assert from "node:assert/strict";
import { RecordCodec } from "../../lib/services/entity/storage/record_codec.ts";
import { WorkingState } from "../../lib/services/entity/instance/working_state.ts";
import { LoadedRun } from "../../lib/services/workflow/run/loaded_run.ts";
import * as pul from "../../mod.ts";
import { replaced } from "../entity/check/planting.ts";
import { eventually } from "../harness.ts";
import * as fc from "../tools/properties.ts";
import { repetitions } from "../tools/test_length.ts";
import { startNode } from "./finding_rules.ts";

type Storage = Pick<pul.WorkflowOptions, "backend" | "storagePath" | "backendOptions">;

const MOVE = fc.record({
  kind: fc.constantFrom("steps", "together", "emit", "sleep", "retry", "deadline"),
  count: fc.constantFrom<number>(1, 2, 3, 20),
  size: fc.constantFrom(0, 100, 3_000, 20_000),
});
type Move = typeof MOVE extends fc.Arbitrary<infer T> ? T : never;

/**
 * Runs random workflows. A transaction must have nothing to add to a write that only appends, each
 * record that is patched must equal the one that is encoded whole, and another node must replay all
 * results from the storage.
 */
export async function checkAppends(storage: Storage): Promise<void> {
  using appends = compareAppends();
  const { toRecord } = RecordCodec.prototype;
  const pairs: [pul.EntityRecord, pul.EntityRecord][] = [];
  using _ = replaced(RecordCodec.prototype, "toRecord", function (this: RecordCodec, ...args) {
    const [content, template] = args;
    const record = toRecord.call(this, content, template);
    if (template !== undefined) pairs.push([record, toRecord.call(this, content)]);
    return record;
  });
  const program = fc.array(MOVE, { minLength: 1, maxLength: 6 });
  const programs: Move[][] = [
    ...await fc.sample(program, { numRuns: repetitions({ short: 4, long: 100 }) }),
    [{ kind: "steps", count: 130, size: 0 }], // its length outgrows 127 and 255
  ];
  let calls = 0;
  const results = new Map<pul.EntityKey, unknown[]>();
  const declare = (system: pul.ActorSystem) =>
    pul.workflow("appends", async (run, moves: Move[]) => {
      const all = await play(run, moves, () => calls++);
      if (!results.has(run.id)) results.set(run.id, all);
      await run.waitFor("go");
      return await run.step("compare", () => assert.deepEqual(all, results.get(run.id)));
    }, { ...storage, system });
  {
    await using system = await startNode();
    const runs = declare(system);
    await Promise.all(programs.map((moves, id) => runs.at(`${id}`).start(moves)));
    await eventually(() => results.size === programs.length, { timeoutMs: 120_000 });
  }
  const callsBefore = calls;
  await using system = await startNode();
  const runs = declare(system);
  for (const id of results.keys()) {
    await runs.at(id).send("go");
    await runs.at(id).result();
  }
  assert.equal(calls, callsBefore);
  assert.deepEqual(appends.missed, []);
  assert.ok(appends.count >= 100, `only ${appends.count} writes have appended`);
  assert.ok(pairs.length >= 100, `only ${pairs.length} records were patched`);
  for (const [patched, whole] of pairs) assert.deepEqual(patched, whole);
}

/** Follows each append with a transaction of the same run, and lists those that change anything. */
export function compareAppends(): { count: number; missed: string[] } & Disposable {
  const { write } = LoadedRun.prototype;
  const { append, commit } = WorkingState.prototype;
  const stack = new DisposableStack();
  const seen = { count: 0, missed: [] as string[], [Symbol.dispose]: () => stack.dispose() };
  let changes = 0;
  stack.use(replaced(WorkingState.prototype, "append", function (this: WorkingState, items) {
    seen.count++;
    return append.call(this, items);
  }));
  stack.use(replaced(WorkingState.prototype, "commit", function (this: WorkingState) {
    const isChanged = commit.call(this);
    if (isChanged) changes++;
    return isChanged;
  }));
  stack.use(replaced(LoadedRun.prototype, "write", function (this: LoadedRun) {
    // A sleep that becomes due between the two writes would rightly move the run's timer.
    const now = Date.now();
    using _ = replaced(Date, "now", () => now);
    const countBefore = seen.count;
    const written = write.call(this);
    if (seen.count === countBefore) return written;
    const changesBefore = changes;
    void write.call(this); // it has no new record, so it is a transaction
    if (changes > changesBefore) seen.missed.push(this.env.label);
    return written;
  }));
  return seen;
}

async function play(run: pul.WorkflowContext, moves: Move[], onCall: () => number) {
  const results = [];
  for (const { kind, count, size } of moves) {
    const step = () =>
      run.step(kind, async ({ attempt, emit }) => {
        const call = onCall();
        if (kind === "retry" && attempt === 1) throw new Error("not yet");
        if (kind === "emit") await emit(call);
        return { call, text: "é".repeat(size), bytes: new Uint8Array(size).fill(call) };
      }, { minBackoffMs: 1 });
    if (kind === "sleep") await run.sleep("nap", { afterMs: count });
    else if (kind === "deadline") {
      void run.sleep("deadline", { afterMs: count * 100 }).then(() => {});
    } else if (kind === "together") {
      results.push(await Promise.all(Array.from({ length: count }, step)));
    } else for (let left = count; left > 0; left--) results.push(await step());
  }
  return results;
}
