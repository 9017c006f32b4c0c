import assert from "node:assert/strict";
import { test } from "../harness.ts";
import { selectFiles } from "./selection.ts";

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

test("selectFiles: a file that several names select runs once", () => {
  assert.deepEqual(selectFiles(FILES, [ADDRESS, KEY, "entity/unit"]), [KEY, ADDRESS]);
});

test("selectFiles: a name that selects nothing is refused", () => {
  assert.throws(() => selectFiles(FILES, ["entity", "entit"]), /Cannot run "entit"/);
});
