import assert from "node:assert/strict";
import { test } from "../harness.ts";
import { Progress } from "./progress.ts";

const TALLY = { parts: 8, endedParts: 2, passed: 40, failed: 1 };

function progressOn(columns: number | undefined) {
  const written: string[] = [];
  let now = 0;
  const progress = new Progress({ columns, write: (text) => written.push(text), now: () => now });
  const wait = (seconds: number) => {
    for (let second = 0; second < seconds; second++) {
      now += 1_000;
      progress.update(TALLY);
    }
  };
  return { progress, written, wait };
}

test("Progress: a log gets a line every 30 s, with the part that has run longest", () => {
  const { progress, written, wait } = progressOn(undefined);
  progress.start("ended")[Symbol.dispose]();
  progress.start("ai on deno");
  progress.start("ai on bun");
  wait(59);
  assert.deepEqual(written, [
    "[30 s] 2 of 8 parts, 40 passed, 1 failed; running ai on deno and 1 more\n",
  ]);
});

test("Progress: a terminal gets one line that fits, and is erased for other text", () => {
  const { progress, written, wait } = progressOn(19);
  wait(1);
  progress.print("done");
  assert.deepEqual(written, ["\r[1 s] 2 of 8 parts\x1b[K", "\r\x1b[Kdone\n"]);
});

test("Progress: a part that begins no test for a minute is named once, with its test", () => {
  const { progress, written, wait } = progressOn(undefined);
  const busy = progress.start("busy");
  progress.start("stuck").begin("waits for ever");
  progress.start("loading");
  for (const name of ["one", "two", "three"]) {
    busy.begin(name);
    wait(50);
  }
  assert.deepEqual(written.filter((line) => line.startsWith("Still")), [
    'Still running after 60 s: stuck, in "waits for ever"\n',
    "Still running after 60 s: loading\n",
  ]);
});
