/** What the harness itself promises. */

import assert from "node:assert/strict";
import { eventually, runtime, test } from "../harness.ts";
import { whyNotOn } from "./needs.ts";

test("runtime names the runtime that executes the test", () => {
  assert.equal(runtime === "bun", "Bun" in globalThis);
  assert.equal(runtime === "deno", "Deno" in globalThis);
});

test("eventually returns the first truthy value, sync or async, also after throws", async () => {
  let tries = 0;
  const value = await eventually(() => {
    tries++;
    if (tries === 1) throw new Error("not yet");
    return tries < 3 ? undefined : Promise.resolve(`try ${tries}`);
  });
  assert.equal(value, "try 3");
});

test("eventually tells what it waited for and what it saw last", async () => {
  const options = { timeoutMs: 20, what: "the link" };
  await assert.rejects(
    eventually(() => null, options),
    /^Error: Cannot see the link: still null after 20 ms, \d+ tries$/,
  );
  const error = new Error("refused");
  await assert.rejects(eventually(() => Promise.reject(error), options), (thrown) => {
    return thrown instanceof Error && thrown.cause === error && /refused/.test(thrown.message);
  });
});

test("whyNotOn names all that a system lacks of what a test needs", () => {
  const needs = ["POSIX signals", "/proc", "127.0.0.2"] as const;
  assert.equal(whyNotOn("linux", needs), undefined);
  assert.equal(whyNotOn("darwin", needs), "darwin has no /proc and no 127.0.0.2");
  assert.equal(whyNotOn("win32", needs), "win32 has no POSIX signals and no /proc");
  assert.equal(whyNotOn("win32", []), undefined);
});
