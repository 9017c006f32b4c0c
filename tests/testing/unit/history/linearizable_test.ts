import assert from "node:assert/strict";
import * as fc from "../../../tools/properties.ts";
import {
  History,
  type HistoryEntry,
  linearizable,
  type RegisterOperation,
} from "../../../../lib/testing/mod.ts";
import { test } from "../../../harness.ts";
import { repetitions } from "../../../tools/test_length.ts";

interface Span {
  readonly operation: RegisterOperation;
  readonly result: number;
  readonly start: number;
  /** `Infinity` for an operation without an answer. */
  readonly end: number;
}

/** Tries every order. */
function canOrder(spans: readonly Span[], value: unknown): boolean {
  return spans.every(({ end }) => end === Infinity) || spans.some((span) => {
    const { operation, result, start, end } = span;
    if (spans.some((other) => other.end < start)) return false;
    const rest = spans.filter((other) => other !== span);
    if (operation.kind === "write") return canOrder(rest, operation.value);
    if (operation.kind === "read") return result === value && canOrder(rest, value);
    const swaps = operation.expected === value;
    return (end === Infinity || swaps === Boolean(result)) &&
      canOrder(rest, swaps ? operation.value : value);
  });
}

test("linearizable agrees with trying every order", async () => {
  const kind = fc.constantFrom("read" as const, "write" as const, "compareAndSet" as const);
  const operation = fc.record({ kind, value: fc.nat(2), expected: fc.nat(2) });
  const span = fc.tuple(operation, fc.nat(2), fc.nat(6), fc.constantFrom(0.5, 1.5, 4.5, Infinity))
    .map(([operation, result, start, length]) => ({
      operation,
      result,
      start,
      end: start + length,
    }));
  const verdicts = new Set<boolean>();
  const agrees = fc.property(fc.array(span, { maxLength: 7 }), (spans) => {
    const entries = spans.flatMap(({ operation, result, start, end }, call): HistoryEntry[] => [
      { kind: "sent", call: `${call}`, from: "", to: "", operation, atMs: start },
      { kind: "answered", call: `${call}`, result, atMs: end },
    ]).filter(({ atMs }) => atMs < Infinity).sort((one, other) => one.atMs - other.atMs);
    const isFine = linearizable(entries, { initial: 0 }).length === 0;
    verdicts.add(isFine);
    assert.equal(isFine, canOrder(spans, 0));
  });
  await fc.assert(agrees, { numRuns: repetitions({ short: 500, long: 50_000 }) });
  assert.equal(verdicts.size, 2);
});

test("linearizable names the key and the stale read, also after many failed writes", async () => {
  const history = new History(() => 0);
  for (let n = 0; n < 100; n++) {
    const lost = history.operation({ kind: "write", key: "a", value: [n] }, () => assert.fail());
    await assert.rejects(lost);
    await history.operation({ kind: "write", key: "b", value: n }, () => {});
  }
  await history.operation({ kind: "read", key: "a" }, () => [7]);
  await history.operation({ kind: "read", key: "b" }, () => 98);
  assert.match(linearizable(history.entries).join(), /^key "b": .* read-202[^]*read-202 98$/);
});
