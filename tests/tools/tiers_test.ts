import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { sourceTest, test } from "../harness.ts";
import { testFiles } from "./parts.ts";
import { ROOT, sourceFiles } from "./source_file.ts";
import { selectTier, SLOW, TIMED } from "./tiers.ts";

const FILES = testFiles("tests/");
const TIERS = ["quick", "slow", "timed"] as const;

test("selectTier: every test is in exactly one tier, whatever its file and its option", () => {
  const read = () => TIERS.map((tier) => `tier: "${tier}"`).join();
  const selections = TIERS.flatMap((tier) => selectTier(tier, FILES, read));
  for (const mark of ["none", "slow", "timed"]) {
    const files = selections.filter((one) => one.mark === mark).flatMap(({ files }) => files);
    assert.deepEqual(files.sort(), FILES, mark);
  }
});

test("tiers: each listed path has tests", () => {
  for (const path of [...SLOW, ...TIMED]) {
    assert.ok(FILES.some((file) => file.startsWith(path)), path);
  }
});

sourceTest("tiers: the option is a literal in a test file, where the runner finds it", () => {
  for (const { path, code, text } of sourceFiles("tests")) {
    if (/^tests\/(?:run|harness|tools\/tiers(?:_test)?)\.ts$/.test(path)) continue;
    for (const { index } of code.matchAll(/\btier\b/g)) {
      assert.match(path, /_test\.ts$/);
      assert.match(text.slice(index, index + 20), /^tier: "(?:slow|timed)"/, path);
    }
  }
});

test("tiers: the first tier has tests of every room", () => {
  const quick = selectTier("quick", FILES, () => "").flatMap(({ files }) => files);
  const rooms = readdirSync(`${ROOT}lib`).filter((name) => !name.includes("."));
  const others = rooms.filter((room) => !quick.some((file) => file.startsWith(`tests/${room}/`)));
  // These rooms are tested through the gateway, the transports and the command line.
  assert.deepEqual(others.sort(), ["client", "contracts", "http", "survey"]);
});
