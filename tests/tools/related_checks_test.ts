import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { test } from "../harness.ts";
import { leftOutLines, RELATED_CHECKS } from "./related_checks.ts";

test("leftOutLines names each check of the folders once, in a command that can be copied", () => {
  assert.deepEqual(leftOutLines(["tests/entity/a_test.ts", "tests/nats/unit/b_test.ts"]), [
    "The *_check.ts files were not run. For this code: " +
    "deno task check postgres && deno task check nats && deno task check syncs",
  ]);
  assert.deepEqual(leftOutLines(["tests/wire/a_test.ts"]), []);
});

test("each related check exists, and each folder with a *_check.ts file names one", () => {
  const source = readFileSync(new URL("../check.ts", import.meta.url), "utf8");
  for (const name of Object.values(RELATED_CHECKS).flat()) {
    assert.ok(source.includes(`\n  ${name}: checks(`), name);
  }
  const files = readdirSync(new URL("../", import.meta.url), { recursive: true, encoding: "utf8" });
  for (const file of files.filter((file) => file.endsWith("_check.ts"))) {
    assert.equal(leftOutLines([`tests/${file.replaceAll("\\", "/")}`]).length, 1, file);
  }
});
