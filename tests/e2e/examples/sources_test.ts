/** A reader finds every example, and can copy it into a project of their own. */

import assert from "node:assert/strict";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { posix } from "node:path";
import { sourceTest } from "../../harness.ts";
import { ROOT, sourceFiles } from "../../tools/source_file.ts";

const FOLDER = `${ROOT}examples/`;
/** Checks the examples, and is not one of them. */
const RUNNER = "run.ts";

sourceTest("examples/README.md links to every example, and to nothing that is missing", () => {
  const index = readFileSync(`${FOLDER}README.md`, "utf8");
  const links = [...index.matchAll(/\]\(([^)#]+)/g)].map(([, path = ""]) => path);
  assert.deepEqual(links.filter((path) => !existsSync(FOLDER + path)), []);
  const linked = [...links.map((path) => path.split("/")[0]), "README.md", RUNNER];
  const entries = readdirSync(FOLDER).filter((name) => !name.startsWith("."));
  assert.deepEqual(entries.filter((name) => !linked.includes(name)), []);
});

sourceTest("examples import the package by its name, and no file outside of their folder", () => {
  const files = sourceFiles("examples").filter(({ path }) => path !== `examples/${RUNNER}`);
  assert.ok(files.length > 50, `${files.length} files were found`);
  const outside = files.flatMap(({ path, imports }) => {
    const home = posix.dirname(path).split("/").slice(0, 2).join("/");
    return imports
      .filter((from) => from.startsWith("."))
      .filter((from) => !posix.join(posix.dirname(path), from).startsWith(`${home}/`))
      .map((from) => `${path}: ${from}`);
  });
  assert.deepEqual(outside, []);
});
