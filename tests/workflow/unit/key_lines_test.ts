/** The decisions about a claim on a concurrency key. */

import assert from "node:assert/strict";
import { decideClaim, endsClaim } from "../../../lib/services/workflow/limits/key_lines.ts";
import type { RunTicket, RunTicketChange } from "../../../lib/services/workflow/limits/tickets.ts";
import { test } from "../../harness.ts";

function ticket(uid: string, fields: Partial<RunTicket> = {}): RunTicket {
  return { id: uid, uid, key: "k", number: 1, claim: 1, startedAt: 0, since: 0, ...fields };
}
const request = (ticket: RunTicket): RunTicketChange => ({ kind: "request", ticket });
const giveBack = (ticket: RunTicket): RunTicketChange => ({ kind: "return", ticket });
const end = (ticket: RunTicket): RunTicketChange => ({ kind: "return", ticket, isOver: true });

/** A run that has been retried once. */
const HOLDER = ticket("a", { number: 3, claim: 3 });

test("only the holder's own end, or a later claim of its run, frees a key", () => {
  const cases: [RunTicketChange, boolean][] = [
    [end({ ...HOLDER, number: 4 }), true],
    [request(ticket("a", { number: 5, claim: 5 })), true],
    [giveBack({ ...HOLDER, number: 4 }), false],
    [request({ ...HOLDER, number: 4 }), false],
    [end(ticket("a", { number: 2 })), false],
    [end({ ...HOLDER, uid: "b" }), false],
  ];
  for (const [change, expected] of cases) {
    assert.equal(endsClaim(HOLDER, change), expected, JSON.stringify(change));
  }
});

test("a ticket takes a free key, passes if it is the holder's, and otherwise waits or skips", () => {
  const cases: [RunTicket | undefined, RunTicketChange, string][] = [
    [undefined, request(ticket("b", { overlap: "skip" })), "take"],
    [undefined, end(ticket("b")), "pass"],
    [HOLDER, request({ ...HOLDER, number: 4 }), "pass"],
    [ticket("a"), request(ticket("a", { overlap: "skip" })), "pass"],
    [HOLDER, request(ticket("a")), "line"],
    [HOLDER, request(ticket("b", { overlap: "wait" })), "line"],
    [HOLDER, request(ticket("b", { overlap: "latest" })), "line"],
    [HOLDER, request(ticket("b", { overlap: "skip" })), "skip"],
    [HOLDER, end(ticket("b", { overlap: "skip" })), "line"],
  ];
  for (const [holder, change, expected] of cases) {
    assert.equal(decideClaim(holder, change), expected, JSON.stringify([holder, change]));
  }
});
