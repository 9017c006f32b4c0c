import assert from "node:assert/strict";
import { simulatorTest } from "../../harness.ts";
import { judge, type TraceEvent } from "./trace.ts";

const event = (kind: TraceEvent["kind"], name = "a.sqlite-wal", bytes = "") => (
  { kind, thread: 1, name, bytes }
);
const frame = (size: string, page: string) => [
  event("write", "a.sqlite-wal", `\0\0\0\0\0\0\0${size}`.padEnd(24, "\0")),
  event("write", "a.sqlite-wal", page),
];
const STEPS: Record<string, TraceEvent[]> = {
  page: frame("\0", "<x>"),
  end: frame("\x01", "other"),
  commit: frame("\x01", "<x>"),
  syncing: [event("syncing")],
  synced: [event("synced")],
  sync: [event("syncing"), event("synced")],
  fail: [event("syncing"), event("failed")],
  copy: ["write", "syncing", "synced"].map((kind) => event(kind as "write", "a.sqlite", "<x>")),
  empty: [event("emptied")],
};

simulatorTest("an answer is early unless a sync has covered its commit in a whole log", () => {
  const cases = {
    "commit sync": true,
    "page end sync": true,
    "commit copy": true,
    "commit fail copy empty sync": true,
    "commit": false,
    "commit syncing": false,
    "syncing commit synced": false,
    "page sync end": false,
    "commit fail sync": false,
    "end fail commit sync": false,
    "commit fail copy empty": false,
  };
  for (const [steps, isDurable] of Object.entries(cases)) {
    const events = steps.split(" ").flatMap((step) => STEPS[step]!);
    const { early } = judge([...events, event("answer", "test", "<x>")]).get("test")!;
    assert.deepEqual(early, isDurable ? [] : ["<x>"], steps);
  }
});
