/** What the tools say to a command line that cannot be followed. */

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import process from "node:process";
import { fileURLToPath } from "node:url";
import { readArguments, UsageError } from "./command_line.ts";
import { test } from "../harness.ts";

test("a bench that does not exist ran all of them", () => {
  const file = fileURLToPath(new URL("../../bench/run.ts", import.meta.url));
  for (const wrong of ["--bogus", "bogus"]) {
    const { status, stderr } = spawnSync(process.execPath, ["run", file, wrong], {
      encoding: "utf8",
    });
    assert.match(stderr, /bogus.*\nSee --help/);
    assert.equal(status, 2);
  }
});

test("readArguments takes known options and nothing else", () => {
  const options = { seconds: { type: "string" } } as const;
  assert.equal(readArguments(["--seconds", "3"], options).seconds, "3");
  for (const wrong of ["--second", "3"]) {
    assert.throws(() => readArguments([wrong], options), UsageError);
  }
});
