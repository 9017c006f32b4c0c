import assert from "node:assert/strict";
import { test } from "../../harness.ts";
import type { Ending, Entry, Sent, Spawned, Target } from "./entries.ts";
import { Ledger } from "./ledger.ts";

/** Entries are a millisecond apart. */
const TRANSIT_MS = 3;

const BY_NAME: Target = { kind: "name", name: "audit" };
const TOPIC: Target = { kind: "topic", name: "news" };
const ENTITY: Target = { kind: "entity", name: "key" };
const READER: Entry = { kind: "reading", reader: "reader", topic: "news", node: "home" };
const PAUSE: readonly Entry[] = Array(TRANSIT_MS).fill(logged(0));

function spawned(overflow: Spawned["overflow"] = "wait", actor = "sink"): Entry {
  return { kind: "spawned", actor, name: "audit", node: "home", overflow };
}

function sent(id: string, changes: Partial<Sent> = {}): Entry {
  const to = { kind: "actor", name: "sink" } as const;
  return { kind: "sent", id, how: "tell", to, sender: "sender", from: "away", ...changes };
}

function settled(id: string, error?: string): Entry {
  return { kind: "settled", id, ...error !== undefined && { error } };
}

function accepted(id: string, changes?: Partial<Sent>): Entry[] {
  return [sent(id, changes), settled(id)];
}

function handled(id: string, by = "sink"): Entry {
  return { kind: "handled", id, by };
}

function logged(count: number, reason = "actor-stopped"): Entry {
  return { kind: "logged", node: "home", count, reason };
}

function ending(way: Ending["way"], from = "away"): Entry {
  return { kind: "ending", subject: way === "shutdown" ? "home" : "sink", way, from };
}

function ledgerOf(entries: readonly Entry[]): Ledger {
  return new Ledger([spawned(), ...entries].map((entry, atMs) => ({ ...entry, atMs })), TRANSIT_MS);
}

const LOST = /was accepted, but not handled/;
const UNLOGGED = /the logs count/;
const CALL = { how: "call" } as const;

const ALLOWED: Record<string, readonly Entry[]> = {
  "a tell that is handled after it has resolved": [...accepted("a"), handled("a")],
  "a call whose sender is told": [sent("a", CALL), settled("a", "actor-stopped")],
  "an interrupted call that has run": [sent("a", CALL), handled("a"), settled("a", "node-lost")],
  "a tell that too many waiters reject": [sent("a"), settled("a", "mailbox-full")],
  "any order between two senders": [
    ...accepted("a"),
    ...accepted("b", { sender: "other" }),
    handled("b"),
    handled("a"),
  ],
  "a logged overflow": [spawned("reject"), ...accepted("a"), logged(1, "mailbox-full")],
  "a logged discard": [...accepted("a"), ...accepted("b"), ending("discard"), logged(1), logged(1)],
  "a logged tell after a stop": [ending("plain"), ...accepted("a"), logged(1)],
  "a logged tell that a third node's stop overtakes": [
    ...accepted("a"),
    ending("drain", "third"),
    logged(1),
  ],
  "a logged tell that a shutdown refuses": [
    ending("shutdown"),
    sent("a"),
    settled("a", "node-unreachable"),
    logged(1, "node-unreachable"),
  ],
  "a logged tell that misses a deadline": [
    ...accepted("a"),
    ending("shutdown"),
    { kind: "late", subject: "home" },
    logged(1),
  ],
  "a call by name that is overtaken after a missed deadline": [
    sent("a", { ...CALL, to: BY_NAME }),
    sent("b", { ...CALL, to: BY_NAME }),
    handled("b", "next"),
    { kind: "late", subject: "home" },
    handled("a", "next"),
    settled("a"),
    settled("b"),
  ],
  "a call that is pending when its thread ends": [
    sent("a", { ...CALL, from: "home/thread" }),
    ending("shutdown"),
  ],
  "a publish before its reader has started": [...accepted("a", { to: TOPIC }), READER],
  "a publish whose reader leaves": [READER, ...accepted("a", { to: TOPIC }), ending("shutdown")],
  "a publish that two readers handle": [
    READER,
    ...accepted("a", { to: TOPIC }),
    handled("a", "reader"),
    handled("a", "other"),
  ],
};

const FORBIDDEN: Record<string, readonly [RegExp, ...Entry[]]> = {
  "a promise that hangs": [/hangs/, sent("a"), handled("a")],
  "a tell that is pending when its thread ends": [
    /hangs/,
    sent("a", { from: "home/thread" }),
    ending("shutdown"),
  ],
  "a publish that times out": [/hung/, sent("a", { to: TOPIC }), settled("a", "timeout")],
  "a message that two actors handle": [/twice/, ...accepted("a"), handled("a"), handled("a", "b")],
  "a message that is overtaken": [
    /tell a .* overtaken by b/,
    ...accepted("a"),
    ...accepted("b"),
    handled("b"),
    handled("a"),
  ],
  "an answer to a call that has not run": [/answered before/, ...accepted("a", CALL)],
  "a refusal of a call that has run": [
    /refused/,
    sent("a", CALL),
    handled("a"),
    settled("a", "mailbox-full"),
  ],
  "a logged tell to a busy actor": [LOST, ...accepted("a"), logged(1, "mailbox-full")],
  "a logged tell to an entity": [LOST, ...accepted("a", { to: ENTITY }), logged(1)],
  "a logged tell before its sender's stop": [LOST, ...accepted("a"), ending("using"), logged(1)],
  "a logged tell that still waited at its sender's stop": [
    LOST,
    sent("a"),
    ending("plain"),
    settled("a"),
    logged(1),
  ],
  "a logged tell long before a third node's stop": [
    LOST,
    ...accepted("a"),
    ...PAUSE,
    ending("plain", "third"),
    logged(1),
  ],
  "a logged tell before a shutdown": [LOST, ...accepted("a"), ending("shutdown"), logged(1)],
  "a logged tell that is accepted during a shutdown": [
    LOST,
    ending("shutdown"),
    ...accepted("a", { to: BY_NAME }),
    logged(1),
  ],
  "a discard that is logged in part": [
    UNLOGGED,
    ...accepted("a"),
    ...accepted("b"),
    ending("discard"),
    logged(1),
  ],
  "a discard for which an overflow is logged": [
    UNLOGGED,
    ...accepted("a"),
    ending("discard"),
    logged(1, "mailbox-full"),
  ],
  "a quiet rejection that is not logged": [UNLOGGED, sent("a"), settled("a", "no-instance")],
  "an overflow that is not logged": [
    UNLOGGED,
    spawned("drop-oldest"),
    sent("a"),
    settled("a", "mailbox-full"),
  ],
  "a publish that misses a reader": [/not reached reader/, READER, ...accepted("a", { to: TOPIC })],
  "a publish that a reader gets twice": [
    /twice/,
    ...accepted("a", { to: TOPIC }),
    handled("a", "reader"),
    handled("a", "reader"),
  ],
  "a publish that counts a reader too early": [
    /answered before/,
    sent("a", { to: TOPIC, how: "best-effort" }),
    { kind: "settled", id: "a", delivered: 1 },
    handled("a", "reader"),
  ],
  "a wait for all readers that leaves one out": [
    /did not wait for reader/,
    READER,
    sent("a", { to: TOPIC, how: "wait-all" }),
    { kind: "settled", id: "a", delivered: 0 },
    handled("a", "reader"),
  ],
  "a stop that fails": [/no stop/, { kind: "failed", what: "no stop" }],
};

for (const [name, entries] of Object.entries(ALLOWED)) {
  test(`Ledger allows ${name}`, () => assert.deepEqual(ledgerOf(entries).violations(), []));
}

for (const [name, [expected, ...entries]] of Object.entries(FORBIDDEN)) {
  test(`Ledger forbids ${name}`, () => {
    const violations = ledgerOf(entries).violations();
    assert.equal(violations.length, 1, violations.join("\n"));
    assert.match(violations[0]!, expected);
  });
}

test("Ledger counts a message as outstanding until it is handled, and never its log entry", () => {
  assert.equal(ledgerOf([sent("a")]).outstanding().length, 1);
  assert.equal(ledgerOf(accepted("a")).outstanding().length, 1);
  assert.deepEqual(ledgerOf([...accepted("a"), handled("a")]).outstanding(), []);
  assert.deepEqual(ledgerOf([...accepted("a"), ending("discard")]).outstanding(), []);
});

test("Ledger names the outcomes of the messages that were not handled", () => {
  const entries = [...accepted("a"), ending("discard"), sent("b", CALL), settled("b", "shutdown")];
  assert.deepEqual([...ledgerOf(entries).outcomes()], [
    "a tell is lost to a stop that discards",
    "a call rejects with shutdown",
  ]);
});
