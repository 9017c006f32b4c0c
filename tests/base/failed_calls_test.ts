import assert from "node:assert/strict";
import { type ErrorKind, PulsingRuntimeError } from "../../lib/base/errors.ts";
import {
  effectOfFailedCall,
  isActorGone,
  isRefusalKind,
  isWorthRepeating,
  type RepeatingCaller,
} from "../../lib/base/failed_calls.ts";
import { test } from "../harness.ts";

test("the kind of an error tells names, queues and gateways what became of a call", () => {
  const rows: [string, isGone: boolean, effect: string | undefined, isRefusal: boolean][] = [
    ["actor-not-found", true, "not-done", true],
    ["actor-stopped", true, "not-done", false],
    ["node-unreachable", true, "not-done", true],
    ["handshake-failed", true, "not-done", false],
    ["no-instance", false, "not-done", true],
    ["node-not-found", false, "not-done", true],
    ["not-owner", false, "not-done", false],
    ["method-not-found", false, undefined, true],
    ["mailbox-full", false, undefined, true],
    ["unauthenticated", false, undefined, true],
    ["forbidden", false, undefined, true],
    ["node-lost", false, "maybe-done", false],
    ["call-interrupted", false, "maybe-done", false],
    ["timeout", false, undefined, false],
    ["business", false, undefined, false],
    // Another node may send any kind.
    ["of-a-later-version", false, undefined, false],
    ["constructor", false, undefined, false],
    ["__proto__", false, undefined, false],
  ];
  for (const row of rows) {
    const kind = row[0] as ErrorKind;
    const error = new PulsingRuntimeError("Cannot a: b", { kind });
    const found = [kind, isActorGone(error), effectOfFailedCall(error), isRefusalKind(kind)];
    assert.deepEqual(found, row);
  }
});

test("an error outside of the family says nothing about a call, whatever its kind", () => {
  const error = Object.assign(new Error("other"), { kind: "actor-stopped" });
  assert.deepEqual([isActorGone(error), effectOfFailedCall(error)], [false, undefined]);
});

/** The kinds of the columns of {@link REPEATED}. The kinds in one column are treated alike. */
const COLUMNS: readonly (readonly ErrorKind[])[] = [
  ["actor-not-found", "actor-stopped"],
  ["node-unreachable"],
  ["handshake-failed"],
  ["no-instance", "node-not-found"],
  ["not-owner"],
  ["node-lost"],
  ["call-interrupted"],
  ["shutdown"],
  ["wrong-state"],
  ["storage-failed", "timeout", "limit-exceeded", "mailbox-full", "forbidden", "business"],
];

/** A caller repeats always (`yes`), never (`-`), or only if the error is retryable (`if`). */
// deno-fmt-ignore
const REPEATED: Record<RepeatingCaller, string> = {
  //                  gone  unreached  refused  nobody  moved  lost  cut  shutdown  state  others
  "chat.route":      "yes   yes        yes      yes     yes    yes   yes  if        if     if",
  "chat.client":     "if    -          if       if      if     if    if   if        if     if",
  "run.start":       "-     -          -        -       -      yes   yes  -         -      -",
  "run.send":        "-     -          -        -       -      yes   yes  -         -      -",
  "run.stream":      "yes   yes        yes      yes     yes    yes   yes  yes       if     if",
  "run.status":      "yes   -          -        -       yes    yes   yes  -         -      -",
  "run.cancel":      "-     -          -        -       -      yes   yes  -         -      -",
  "run.$delete":     "-     -          -        -       -      -     -    -         if     -",
  "run.steering":    "yes   yes        yes      yes     yes    yes   yes  -         if     -",
  "changes.opening": "yes   yes        yes      -       yes    yes   -    -         -      -",
  "changes.reading": "yes   yes        yes      if      yes    if    if   if        if     if",
  "entity.export":   "yes   yes        yes      -       yes    yes   -    yes       -      -",
  "queue.peer":      "yes   yes        yes      yes     -      yes   yes  -         -      -",
};

const CALLERS = Object.keys(REPEATED) as RepeatingCaller[]; // the type of the table says so

test("each kind of caller repeats its call after the failures of its row, and no others", () => {
  for (const caller of CALLERS) {
    const cells = REPEATED[caller].split(/ +/);
    for (const [column, kinds] of COLUMNS.entries()) {
      for (const kind of kinds) {
        for (const retryable of [false, true]) {
          const error = new PulsingRuntimeError("Cannot a: b", { kind, retryable });
          const expected = cells[column] === "yes" || (cells[column] === "if" && retryable);
          const label = `${caller} after ${kind} with retryable: ${retryable}`;
          assert.equal(isWorthRepeating(error, caller), expected, label);
        }
      }
    }
  }
});

test("no caller repeats its call after an error outside of the family", () => {
  const error = Object.assign(new Error("other"), { kind: "node-lost", retryable: true });
  assert.deepEqual(CALLERS.filter((caller) => isWorthRepeating(error, caller)), []);
  assert.deepEqual(CALLERS.filter((caller) => isWorthRepeating(undefined, caller)), []);
});
