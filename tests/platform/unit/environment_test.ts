/** Environment variables, set or not, with and without the permission to read them. */

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import process from "node:process";
import { fileURLToPath } from "node:url";
import { systemEnvironment } from "../../../lib/base/platform/environment.ts";
import { runtime, test } from "../../harness.ts";

const NAME = "PULSING_TEST_VARIABLE";

test("systemEnvironment returns the text of a variable, or undefined if it is not set", () => {
  process.env[NAME] = "text";
  assert.equal(systemEnvironment.get(NAME), "text");
  delete process.env[NAME];
  assert.equal(systemEnvironment.get(NAME), undefined);
});

test("systemEnvironment returns undefined for variables that the process may not read", () => {
  const { Deno: real } = globalThis as { Deno?: unknown };
  const states = ["denied", "prompt"];
  try {
    for (const state of states) {
      Object.defineProperty(globalThis, "Deno", {
        configurable: true,
        writable: true,
        value: {
          permissions: { querySync: () => ({ state }) },
          env: {
            get(): never {
              throw new Error("NotCapable");
            },
          },
        },
      });
      assert.equal(systemEnvironment.get(NAME), undefined);
    }
  } finally {
    if (real === undefined) delete (globalThis as { Deno?: unknown }).Deno;
    else {Object.defineProperty(globalThis, "Deno", {
        configurable: true,
        writable: true,
        value: real,
      });}
  }
});

if (runtime === "deno") {
  test("a program without a network needs no permission to read variables", () => {
    const examples = new URL("../../../examples/", import.meta.url);
    const file = fileURLToPath(new URL("01_counter.ts", examples));
    const options = { encoding: "utf8" } as const;
    const { stdout, stderr } = spawnSync(process.execPath, ["run", "--no-prompt", file], options);
    const expected = readFileSync(new URL("expected/01_counter.txt", examples), "utf8");
    assert.equal(stdout, expected, stderr);
  });
}
