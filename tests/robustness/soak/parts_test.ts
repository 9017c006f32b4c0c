/** What a soak decides and counts, without a process. */

import assert from "node:assert/strict";
import * as fc from "../../tools/properties.ts";
import { seededRandom } from "../../../lib/base/platform/random.ts";
import { test } from "../../harness.ts";
import { Executions } from "./executions.ts";
import { FAULT_KINDS, nextFault, SPARED_NODES } from "./faults.ts";
import { Ledger } from "./ledger.ts";
import type { SoakResult } from "./soak.ts";
import { faultsOf, FIT_FOR_GROWTH_MS, MAX_GROWTH_MIB, progressLine, summary } from "./summary.ts";
import { growthPerHour, type Sample } from "./trend.ts";

const HOUR_MS = 3_600_000;
const MEBIBYTE = 1_048_576;

test("nextFault: one seed gives the same faults, of every kind; spared nodes live through", () => {
  const draw = (seed: number) => {
    const random = seededRandom(seed);
    return Array.from({ length: 200 }, () => nextFault(random, 5));
  };
  assert.deepEqual(draw(7), draw(7));
  assert.notDeepEqual(draw(7), draw(8));
  assert.deepEqual(new Set(draw(7).map(({ kind }) => kind)), new Set(FAULT_KINDS));
  for (const { kind, node, pauseMs, lastsMs } of draw(7)) {
    assert.ok(node >= 0 && node < 5 && pauseMs > 0 && lastsMs >= 0);
    if (kind === "kill" || kind === "goodbye") assert.ok(node >= SPARED_NODES);
    if (kind === "cut") assert.equal(lastsMs, 0);
  }
});

test("Ledger: a call is answered, failed, mixed up or under way, and lost when it is due", () => {
  const ledger = new Ledger();
  const told: string[] = [];
  const [one, two, three, four] = ["ask", "ask", "tell", "ask"].map((what) =>
    ledger.begin(what, 100, () => told.push(what))
  );
  ledger.settle(one!, { kind: "answered" });
  ledger.settle(two!, { kind: "failed", error: "timeout" });
  ledger.settle(three!, { kind: "mixed-up", what: "answered 5" });
  ledger.look(99);
  assert.equal(ledger.counts.pending, 1);
  assert.deepEqual(ledger.counts.lost, []);
  ledger.look(100);
  ledger.settle(four!, { kind: "answered" }); // too late
  const { begun, answered, failures, lost, mixedUp, pending } = ledger.counts;
  assert.deepEqual([...begun], [["ask", 3], ["tell", 1]]);
  assert.deepEqual([answered, [...failures], pending], [1, [["timeout", 1]], 0]);
  assert.deepEqual([lost, mixedUp], [["ask 4"], ["tell 3: answered 5"]]);
  assert.deepEqual(told, ["ask"]);
});

test("Executions: a number that comes twice is found while it is remembered, by any order", async () => {
  const remembered = 64;
  const numbers = fc.uniqueArray(fc.integer({ min: 1, max: remembered }), { minLength: 1 });
  await fc.assert(fc.property(numbers, fc.nat(), fc.nat(1_000), (ids, which, offset) => {
    const executions = new Executions(remembered);
    for (const id of ids) executions.add(id + offset);
    assert.deepEqual(executions.repeated, []);
    const again = ids[which % ids.length]! + offset;
    executions.add(again);
    assert.deepEqual(executions.repeated, [again]);
    assert.equal(executions.total, ids.length + 1);
  }));
});

test("Executions: what is forgotten is not taken for another one", () => {
  const executions = new Executions(8);
  for (let id = 1; id <= 1_000; id++) executions.add(id);
  executions.add(5);
  executions.add(992);
  assert.deepEqual(executions.repeated, []);
  executions.add(993);
  assert.deepEqual(executions.repeated, [993]);
});

/** A quantity that grows by so much an hour, with noise, after it has settled. */
function samples(perHour: number, durationMs: number): Sample[] {
  return Array.from({ length: 100 }, (_, n) => {
    const atMs = n * durationMs / 100;
    const settling = n < 30 ? 50 * MEBIBYTE * (30 - n) : 0;
    const noise = (n % 2 === 0 ? 1 : -1) * MEBIBYTE / 8;
    return { atMs, value: perHour * atMs / HOUR_MS + settling + noise };
  });
}

test("growthPerHour finds the slope behind the warm-up and the noise", () => {
  for (const perHour of [0, 100 * MEBIBYTE, -30 * MEBIBYTE]) {
    const found = growthPerHour(samples(perHour, HOUR_MS)) ?? NaN;
    assert.ok(Math.abs(found - perHour) < MEBIBYTE, `${found / MEBIBYTE}`);
  }
  assert.equal(growthPerHour([]), undefined);
  assert.equal(growthPerHour([{ atMs: 0, value: 1 }, { atMs: 1, value: 2 }]), undefined);
  assert.equal(growthPerHour(Array(9).fill({ atMs: 0, value: 1 })), undefined);
});

/** A run in which all is well, but for what is said. */
function result(changes: Partial<SoakResult> = {}): SoakResult {
  const ledger = new Ledger();
  ledger.settle(ledger.begin("ask", 1), { kind: "answered" });
  return {
    ...{ elapsedMs: FIT_FOR_GROWTH_MS, counts: ledger.counts, items: 3, faults: new Map() },
    slowestReturnMs: 0,
    memory: [],
    ...changes,
  };
}

test("faultsOf names what is lost, handled twice, mixed up, and heaps that grow", () => {
  assert.deepEqual(faultsOf(result()), []);
  const { counts } = result();
  const bad = { ...counts, lost: ["ask 4"], duplicated: [7], mixedUp: ["tell 3: x"] };
  assert.equal(faultsOf(result({ counts: bad })).length, 3);
  const grown = samples(2 * MAX_GROWTH_MIB * MEBIBYTE, FIT_FOR_GROWTH_MS);
  const memory = [{ who: "caller", heap: grown, resident: [] }];
  assert.match(
    faultsOf(result({ memory }))[0] ?? "",
    /the heap of the caller, \+(?:59|6\d)\.\d MiB/,
  );
  assert.deepEqual(faultsOf(result({ memory, elapsedMs: FIT_FOR_GROWTH_MS - 1 })), []);
});

test("progressLine and summary show every count", () => {
  const faults = new Map([["kill", 2], ["cut", 1]] as const);
  const memory = [{ who: "caller", heap: samples(0, 1), resident: samples(0, 1) }];
  assert.match(
    progressLine(result({ faults, memory })),
    /300 s, 1 calls, 1 answered.*3 faults, \d+ MiB/,
  );
  const text = summary(result({ faults, memory }));
  for (
    const line of [/^calls +1$/m, /^ {2}kill +2$/m, /^lost +0$/m, /^memory of the caller +heap/m]
  ) {
    assert.match(text, line);
  }
});

test("a rolling restart is shown, and what has failed in it is a fault", () => {
  const rolling = { calls: 9, streams: 8, jobs: 7, slowestEndMs: 6.4, failures: ["stream: x"] };
  assert.match(
    summary(result({ rolling })),
    /three workers +1 failed\n {2}calls +9\n.*8\n.*7\n.*6 ms/,
  );
  assert.deepEqual(faultsOf(result({ rolling })), ["failed in a rolling restart: stream: x"]);
});
