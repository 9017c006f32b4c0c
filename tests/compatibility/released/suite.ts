/**
 * Finds the tests of the release that can run with today's sources: those that use its public API.
 *
 * @module
 */

import { existsSync, readdirSync, readFileSync } from "node:fs";
import { cp, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path/posix";
import { ROOT, sourceFile } from "../../tools/source_file.ts";
import { REWORDED } from "./reworded_messages.ts";
import type { Suite } from "./suites.ts";

/** Copies the release into a folder of the checkout, with today's sources behind its public modules. */
export async function copySuite(suite: Suite, release: string, folder: string): Promise<void> {
  for (const place of ["README.md", "docs", "examples", "lib", "tests", "transports"]) {
    if (!existsSync(join(release, place))) continue; // the first release has no manual
    await cp(join(release, place), join(folder, place), { recursive: true });
  }
  for (const file of [...suite.replaced, ...Object.keys(suite.probes)]) {
    const today = join(ROOT, suite.probes[file] ?? file);
    await writeFile(join(folder, file), `export * from ${JSON.stringify(today)};\n`);
  }
  for (const [file, text, replacement] of suite.patches) {
    const path = join(folder, file);
    await writeFile(path, readFileSync(path, "utf8").replace(text, replacement));
  }
  await reword(join(folder, "tests"));
}

/** Makes the copied tests expect today's wording of messages. */
async function reword(tests: string): Promise<void> {
  const files = readdirSync(tests, { recursive: true, encoding: "utf8" });
  for (const file of files.filter((name) => name.endsWith(".ts"))) {
    const path = join(tests, file);
    let text = readFileSync(path, "utf8");
    for (const [then, today] of REWORDED) text = text.replaceAll(then, today);
    await writeFile(path, text);
  }
}

/** The test files of the release, divided by whether they need its inner modules. */
export function suiteFiles(
  suite: Suite,
  release: string,
): Record<"usable" | "internal", readonly string[]> {
  const files = suite.folders
    .flatMap((name) =>
      readdirSync(join(release, "tests", name), { recursive: true, encoding: "utf8" }).map((file) =>
        `tests/${name}/${file}`
      )
    )
    .filter((file) => file.endsWith("_test.ts") && !file.includes("/unit/"))
    .filter((file) => !suite.excluded.includes(file))
    .sort();
  const internal = files.filter((file) => needsInternals(suite, release, file));
  return { usable: files.filter((file) => !internal.includes(file)), internal };
}

function needsInternals(suite: Suite, release: string, test: string): boolean {
  const files = new Set([test]);
  for (const file of files) {
    if (suite.replaced.includes(file) || file in suite.probes || suite.tools.includes(file)) {
      continue;
    }
    if (/^(?:lib|transports)\//.test(file)) return true;
    for (const used of filesUsedBy(release, file)) files.add(used);
  }
  return false;
}

/** The modules that a file imports at run time, and the scripts that it starts. */
function filesUsedBy(release: string, file: string): string[] {
  const text = readFileSync(join(release, file), "utf8").replace(/^import type [^;]+;/gm, "");
  return [...sourceFile(file, text).literals.values()]
    .filter(({ value }) => /^\.\.?\/.+\.ts$/.test(value))
    .map(({ value }) => join(dirname(file), value))
    .filter((used) => existsSync(join(release, used)));
}
