/** The matrix in docs/reference/measurements.md is that of the suite. */

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "../../harness.ts";
import { CASES } from "./behaviour.ts";
import { completeCells, isComplete, matrixTable } from "./matrix_table.ts";

const PAGE = new URL("../../../docs/reference/measurements.md", import.meta.url);

test("the measurements name the number of cases in the suite", () => {
  assert.ok(readFileSync(PAGE, "utf8").includes(`runs ${CASES.length} cases`), `${CASES.length}`);
});

test("matrixTable shows what is missing", () => {
  const [first, ...others] = completeCells();
  assert.ok(first !== undefined && isComplete([first, ...others]));
  const less = [{ ...first, passed: first.passed - 1 }, ...others];
  assert.ok(!isComplete(less) && !isComplete(others));
  assert.match(matrixTable(less), new RegExp(` ${CASES.length - 1} of ${CASES.length} `));
  assert.match(matrixTable(others), new RegExp(` 0 of ${CASES.length} `));
});
