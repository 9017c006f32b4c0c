import assert from "node:assert/strict";
import { test } from "../harness.ts";
import { partsOf, testFiles } from "./parts.ts";

const FILES = testFiles("tests/");

test("partsOf: every file is in exactly one part", () => {
  assert.deepEqual(partsOf(FILES).flatMap(({ files }) => files).sort(), FILES);
});

test("partsOf: the part of a file does not depend on the other files", () => {
  for (const { name, files } of partsOf(FILES)) {
    for (const file of files) assert.deepEqual(partsOf([file]), [{ name, files: [file] }]);
  }
});
