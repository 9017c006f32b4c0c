import assert from "node:assert/strict";
import {
  formatTraceparent,
  parseTraceparent,
  traceContextOf,
} from "../../../../lib/actors/actor/calls/trace_chain.ts";
import { test } from "../../../harness.ts";

const PARENT = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";

const members = (count: number, length: number) =>
  Array.from({ length: count }, (_, at) => `k${at}=`.padEnd(length, "v")).join();

test("tracestate is kept, shortened or dropped as W3C Trace Context says", () => {
  const cases: readonly (readonly [string, string | undefined])[] = [
    ["ot=th:8", "ot=th:8"],
    ["a=1 ,, t@b=x-y z", "a=1,t@b=x-y z"],
    [members(32, 6), members(32, 6)],
    [members(6, 100), members(5, 100)],
    [`long=${"v".repeat(200)},${members(4, 100)}`, members(4, 100)],
    ...["", ",", "a", "a=", "A=1", "a=1=2", "a=é", members(33, 6)].map((bad) =>
      [bad, undefined] as const
    ),
  ];
  for (const [tracestate, kept] of cases) {
    const text = traceContextOf(new Headers({ traceparent: PARENT, tracestate }))!;
    const point = parseTraceparent(text)!;
    assert.deepEqual([formatTraceparent(point), point.state], [PARENT, kept], tracestate);
  }
  assert.equal(traceContextOf(new Headers({ traceparent: "00", tracestate: "a=1" })), undefined);
});
