/** A long listing costs few writes, and loses no line. */

import assert from "node:assert/strict";
import { systemClock } from "../../lib/base/platform/clock.ts";
import { Output } from "../../lib/cli/output.ts";
import type { Terminal } from "../../lib/cli/terminal.ts";
import { eventually, test } from "../harness.ts";

function outputInto(writes: string[]): Output {
  const write = (text: string) => Promise.resolve(void writes.push(text));
  const terminal = { clock: systemClock, environment: new Map(), size: () => undefined, write };
  return new Output(terminal as unknown as Terminal, "json");
}

test("gathered lines keep their order, in few writes of a bounded size", async () => {
  const writes: string[] = [];
  const output = outputInto(writes);
  const numbers = Array.from({ length: 20_000 }, (_, n) => n);
  await output.gather(async () => {
    for (const n of numbers) await output.value(n);
  });
  assert.equal(writes.join(""), `${numbers.join("\n")}\n`);
  assert.ok(writes.length < 10, `${writes.length} writes`);
  assert.ok(writes.every(({ length }) => length < 20_000));
});

test("a listing that fails prints what it has gathered, and later lines go out at once", async () => {
  const writes: string[] = [];
  const output = outputInto(writes);
  const failing = output.gather(async () => {
    await output.value(1);
    throw new RangeError("the storage is gone");
  });
  await assert.rejects(failing, RangeError);
  await output.value(2);
  assert.deepEqual(writes, ["1\n", "2\n"]);
});

test("a listing that waits for its next page has printed the lines before it", async () => {
  const writes: string[] = [];
  const output = outputInto(writes);
  await output.gather(async () => {
    await output.value(1);
    await output.value(2);
    await eventually(() => writes.length > 0);
    await output.value(3);
  });
  assert.deepEqual(writes, ["1\n2\n", "3\n"]);
});
