/**
 * Which test files one process runs together, so that it loads and compiles their modules once.
 *
 * @module
 */

import { readdirSync } from "node:fs";

/** Some test files that one process runs. */
export interface Part {
  /** The folder, and which share of it this is. */
  readonly name: string;
  /** Paths below the root of the project. */
  readonly files: readonly string[];
}

/** Tests that measure time: nothing else may run beside them. */
export const TIMED = "tests/robustness/timed/";

/** Stands for the files that are in none of the other folders below. */
const OTHERS = "others";

/**
 * The number of parts of each folder, in the order in which they begin. Parts that are long or wait
 * a lot come first, and short ones that compute come last, so that no core is idle at the end.
 */
const PARTS: Readonly<Record<string, number>> = {
  "tests/e2e/interop/": 2,
  "tests/compatibility/distances/": 1,
  "tests/python/": 1, // it declares the classes of distances/, whose names other tests use too
  [OTHERS]: 7,
  "tests/robustness/hostile/": 2,
  "tests/compatibility/released/": 1,
  "tests/robustness/simulation/": 1,
  "/unit/": 1,
  "tests/robustness/leak/": 2,
};

/** Fewer of the other files than this are not divided: each process loads the package anew. */
const FILES_PER_PART = 12;

/** Divides test files into parts; those that measure time are not among them. */
export function partsOf(files: readonly string[]): readonly Part[] {
  const folders = [TIMED, ...Object.keys(PARTS)];
  const folderOf = (file: string) => folders.find((folder) => file.includes(folder)) ?? OTHERS;
  return Object.entries(PARTS).flatMap(([folder, most]) => {
    const own = files.filter((file) => folderOf(file) === folder);
    const count = folder === OTHERS ? Math.min(most, Math.ceil(own.length / FILES_PER_PART)) : most;
    return Array.from({ length: count }, (_, share) => ({
      name: count === 1 ? folder : `${folder} ${share + 1} of ${count}`,
      // Neighbours in the alphabet test similar things and take as long: they are dealt out.
      files: own.filter((_, index) => index % count === share),
    }));
  }).filter(({ files }) => files.length > 0);
}

/** All test files below a folder, which ends with a slash. */
export function testFiles(folder: string): readonly string[] {
  const root = new URL("../../", import.meta.url);
  return readdirSync(new URL(folder, root), { recursive: true, encoding: "utf8" })
    .filter((file) => file.endsWith("_test.ts"))
    .map((file) => folder + file.replaceAll("\\", "/"))
    .sort();
}
