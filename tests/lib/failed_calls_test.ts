import assert from "node:assert/strict";
import { type ErrorKind, PulsingRuntimeError } from "../../lib/errors.ts";
import { effectOfFailedCall, isActorGone, isRefusalKind } from "../../lib/failed_calls.ts";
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
