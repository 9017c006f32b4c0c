import assert from "node:assert/strict";
import { globSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { test } from "../harness.ts";
import { testFiles } from "./parts.ts";
import { selectFiles } from "./selection.ts";

const ROOT = fileURLToPath(new URL("../../", import.meta.url));
const CALLS = "tests/entity/calls_test.ts";
const KEY = "tests/entity/unit/key_test.ts";
const ADDRESS = "tests/base/address_test.ts";
const FILES = [CALLS, KEY, "tests/entity_pages_test.ts", ADDRESS];

test("selectFiles: without a name, all files are selected", () => {
  assert.deepEqual(selectFiles(FILES, []), FILES);
});

test("selectFiles: a room selects its folder, however it is spelled", () => {
  for (
    const name of [
      "entity",
      "tests/entity",
      "./tests/entity/",
      "lib/services/entity",
      "tests\\entity",
    ]
  ) {
    assert.deepEqual(selectFiles(FILES, [name]), [CALLS, KEY], name);
  }
  assert.deepEqual(selectFiles(FILES, ["base"]), [ADDRESS]);
});

test("selectFiles: a folder of lib/ selects its tests, wherever they are", () => {
  const pool = "tests/pool/map_test.ts";
  const clock = "tests/platform/clock_test.ts";
  const cli = "tests/cli/hold_test.ts";
  const select = (name: string) => selectFiles([...FILES, pool, clock, cli], [name]);
  assert.deepEqual(select("lib/actors/pool"), [pool]);
  assert.deepEqual(select("./lib/actors/"), [pool]);
  assert.deepEqual(select("lib/services"), [CALLS, KEY]);
  assert.deepEqual(select("lib/base"), [ADDRESS, clock]);
  assert.deepEqual(select("lib/cli"), [cli]);
  assert.deepEqual(select("lib/operations/queries"), [cli]);
  assert.throws(() => select("lib/actors/pol"), /Cannot run "lib\/actors\/pol"/);
});

test("selectFiles: every folder of lib/ has tests", () => {
  const folders = globSync(["lib/*/", "lib/{actors,base,databases,operations,services}/*/"], {
    cwd: ROOT,
  });
  const files = testFiles("tests/");
  assert.ok(folders.length > 30);
  for (const folder of folders.filter((path) => !path.includes("."))) selectFiles(files, [folder]);
});

test("selectFiles: a file that several names select runs once", () => {
  assert.deepEqual(selectFiles(FILES, [ADDRESS, KEY, "entity/unit"]), [KEY, ADDRESS]);
});

test("selectFiles: a name that selects nothing is refused", () => {
  assert.throws(() => selectFiles(FILES, ["entity", "entit"]), /Cannot run "entit"/);
});
