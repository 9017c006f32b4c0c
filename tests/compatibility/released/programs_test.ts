/** Programs that were written for the releases do the same with the sources of today. */

import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { runtime } from "../../harness.ts";
import { ROOT } from "../../tools/source_file.ts";
import { isLong } from "../../tools/test_length.ts";
import {
  checkTypes,
  copyPrograms,
  entryPoints,
  expectedOutputs,
  runExamples,
  sameExamples,
} from "./programs.ts";
import { publicNames } from "./public_names.ts";
import { type Release, releaseFolder, releasesSince, test } from "./release.ts";

/** An output of the release that relied on a fault. */
interface Mended {
  readonly example: string;
  /** What is right today. */
  readonly reason: string;
  /** The end of the output then, and what stands there today. */
  readonly then: string;
  readonly today: string;
}

const MENDED: Readonly<Record<Release, readonly Mended[]>> = {
  first: [{
    example: "07_supervision",
    reason: "an answer sets the count of restarts to zero, so that failures far apart end no actor",
    then: "failed again\ngone: actor-stopped because of true\nan instance ends: failed\n",
    today: "an instance ends: failed\nfailed again\na new instance starts\n" +
      "an instance ends: shutdown\n",
  }],
  second: [],
  "0.2.0": [],
  "0.3.0": [],
  "0.4.0": [],
  "0.5.0": [],
  "0.6.0": [],
};

/** An example that this later release has unchanged is run only with that release. */
const SUCCESSORS: Partial<Record<Release, Release>> = {
  second: "0.2.0",
  "0.2.0": "0.3.0",
  "0.3.0": "0.4.0",
  "0.4.0": "0.5.0",
};

let namesOfToday: Promise<string[]> | undefined;

// The short form leaves Bun to `deno task check examples`, which runs today's examples there.
for (const release of isLong || runtime === "deno" ? releasesSince("first") : []) {
  test(`the examples of the ${release} release print what they printed`, async () => {
    await using programs = await copyPrograms(release, "examples");
    const expected = await expectedOutputs(programs);
    for (const { example, reason, then, today } of MENDED[release]) {
      const output = `${expected[example]}`;
      assert.ok(output.endsWith(then), reason);
      expected[example] = output.replace(then, today);
    }
    const successor = SUCCESSORS[release];
    const unchanged = successor === undefined ? [] : await sameExamples(release, successor);
    for (const name of unchanged) delete expected[name];
    // Some allow a peer 300 ms or less, and cannot be changed. A real difference shows in every run.
    const outputs = await runExamples(programs, Object.keys(expected));
    const differing = Object.keys(expected).filter((name) => outputs[name] !== expected[name]);
    if (differing.length > 0) Object.assign(outputs, await runExamples(programs, differing));
    assert.deepEqual(outputs, expected);
  });
}

// On Bun these tests would look at the same sources.
for (const release of runtime === "deno" ? releasesSince("first") : []) {
  test(`the examples of the ${release} release, and its tests of types, have no type errors`, async () => {
    const hasMoved = existsSync(join(await releaseFolder(release), "tests/compatibility"));
    const types = hasMoved ? "tests/compatibility/types" : "tests/types";
    await using programs = await copyPrograms(release, "examples", types);
    await addNewProxyKeys(join(programs.path, types, "proxy_types_test.ts"));
    const tests = ["*_types_test.ts", "*_values_test.ts", "*/*.ts"];
    const files = ["examples/*_*.ts", ...tests.map((pattern) => `${types}/${pattern}`)];
    assert.equal(await checkTypes(programs, ...files), "");
  });

  test(`every name that the ${release} release exports is there, with its members`, async () => {
    namesOfToday ??= names(ROOT);
    const today = new Set(await namesOfToday);
    const gone = (await names(await releaseFolder(release))).filter((name) => !today.has(name));
    assert.deepEqual(gone, []);
  });
}

/** One line of the releases before 0.5.0 lists all keys of a proxy, which has gained those that end its actor. */
async function addNewProxyKeys(file: string): Promise<void> {
  const keys = 'same<keyof Proxy, Public | "$ref" | "$with" | "$as" | "$any"';
  const source = await readFile(file, "utf8");
  await writeFile(file, source.replace(`${keys}>`, () => `${keys} | keyof pul.ProxyEnding>`));
}

async function names(path: string): Promise<string[]> {
  return await publicNames(path, Object.values(await entryPoints(path)));
}
