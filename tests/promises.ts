/**
 * Which tests hold which promise of docs/semantics.md.
 *
 * A promise is a bold name that begins a paragraph or a list item. `promises.json` has the tests of
 * each one, by heading and name; a test is named by its name, or a part of it. Run this after a
 * change of that file, of docs/semantics.md, or of the name or place of a test:
 *
 * ```sh
 * deno run -A tests/promises.ts
 * deno run -A tests/promises.ts --follow-renames    # takes the names that are most alike
 * ```
 *
 * @module
 */

// deno-lint-ignore-file no-console -- a command-line tool

import { readFileSync, writeFileSync } from "node:fs";
import { ROOT, sourceFiles } from "./source_file.ts";

/** The command that runs this check. */
export const COMMAND = "deno run -A tests/promises.ts";

/** The names of tests by heading and promise. */
export type TestsOfPromises = Record<string, Record<string, string[]>>;

/** Where each test is, by its name; `…` stands for what is computed. */
export type TestFiles = ReadonlyMap<string, readonly string[]>;

/** Something that is to be mended. */
export interface Fault {
  readonly text: string;
  /** The name that no test has, and the test whose name is most like it. */
  readonly renamed?: { readonly from: string; readonly to: string };
}

const PAGE = `${ROOT}docs/semantics.md`;
const DATA = `${ROOT}tests/promises.json`;

/** Headings whose bold names are no promises. */
const OTHERS: ReadonlySet<string> = new Set(["What is not promised"]);

/** docs/semantics.md. */
export function readPage(): string {
  return readFileSync(PAGE, "utf8");
}

/** What promises.json says. */
export function readTests(): TestsOfPromises {
  return JSON.parse(readFileSync(DATA, "utf8"));
}

/** Finds all tests, and the cases of the distances. */
export function findTests(): TestFiles {
  const files = new Map<string, readonly string[]>();
  for (const { path, code, literals } of sourceFiles("tests")) {
    const beforeName = path.endsWith("_cases.ts")
      ? /^ {4}name:\s*/gm
      : /(?<![.\w$])(?:test|mixedTest|simulatorTest)\(\s*/g;
    for (const call of code.matchAll(beforeName)) {
      const name = literals.get(call.index + call[0].length)?.value;
      const known = name === undefined ? undefined : files.get(name) ?? [];
      if (name !== undefined && !known?.includes(path)) files.set(name, [...known ?? [], path]);
    }
  }
  return files;
}

/** The promises of a page: the bold names below each heading. */
export function promisesOf(page: string): ReadonlyMap<string, readonly string[]> {
  const promises = new Map<string, string[]>();
  for (const section of page.split(/^#+ /m).slice(1)) {
    const [heading = ""] = section.split("\n", 1);
    const names = [...section.matchAll(/^(?:- )?\*\*(.+?)\.?\*\*/gm)].map(([, name = ""]) => name);
    if (!OTHERS.has(heading) && names.length > 0) promises.set(heading, names);
  }
  return promises;
}

/** What does not fit together. */
export function faultsOf(page: string, tests: TestsOfPromises, files: TestFiles): Fault[] {
  const promises = promisesOf(page);
  const faults: Fault[] = [];
  for (const [heading, names] of promises) {
    for (const name of names) {
      if ((tests[heading]?.[name] ?? []).length > 0) continue;
      faults.push({ text: `"${name}" in "${heading}" names no test: add one to promises.json` });
    }
  }
  for (const [heading, promise, test] of entriesOf(tests)) {
    if (!promises.get(heading)?.includes(promise)) {
      const text =
        `promises.json has "${promise}" in "${heading}", which docs/semantics.md has not: ` +
        "give it its new name there, or remove it";
      faults.push({ text });
    }
    if (namesWith(test, files).length === 0) faults.push(missing(test, files));
  }
  return faults;
}

/** The anchor that GitHub gives a heading. */
export function anchorOf(heading: string): string {
  return heading.toLowerCase().replaceAll(/[^\p{L}\p{N} _-]/gu, "").replaceAll(" ", "-");
}

function entriesOf(tests: TestsOfPromises): (readonly [string, string, string])[] {
  return Object.entries(tests).flatMap(([heading, promises]) =>
    Object.entries(promises).flatMap(([promise, names]) =>
      names.map((name) => [heading, promise, name] as const)
    )
  );
}

function namesWith(part: string, files: TestFiles): string[] {
  return files.has(part) ? [part] : [...files.keys()].filter((name) => name.includes(part));
}

function missing(test: string, files: TestFiles): Fault {
  const words = new Set(wordsOf(test));
  const likeness = (name: string) => {
    const others = wordsOf(name);
    return others.filter((word) => words.has(word)).length / (others.length + words.size);
  };
  const [to = ""] = [...files.keys()].sort((one, other) => likeness(other) - likeness(one));
  const text = `no test is named "${test}", the most similar one is "${to}": write the new name ` +
    `into promises.json, or run "${COMMAND} --follow-renames"`;
  return { text, renamed: { from: test, to } };
}

function wordsOf(name: string): readonly string[] {
  return name.toLowerCase().match(/[\p{L}\p{N}]+/gu) ?? [];
}

function main(args: readonly string[]): void {
  const files = findTests();
  const tests = readTests();
  let faults = faultsOf(readPage(), tests, files);
  if (args.includes("--follow-renames")) {
    for (const { renamed } of faults) if (renamed !== undefined) follow(tests, renamed);
    writeFileSync(DATA, `${JSON.stringify(tests, null, 2)}\n`);
    faults = faultsOf(readPage(), tests, files);
  }
  for (const { text } of faults) console.error(text);
  if (faults.length > 0) Deno.exit(1);
}

function follow(tests: TestsOfPromises, { from, to }: NonNullable<Fault["renamed"]>): void {
  console.log(`"${from}"\n  is now "${to}"`);
  for (const promises of Object.values(tests)) {
    for (const names of Object.values(promises)) {
      const at = names.indexOf(from);
      if (at >= 0) names[at] = to;
    }
  }
}

if (import.meta.main) main(Deno.args);
