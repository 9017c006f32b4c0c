/**
 * The two tiers of tests.
 *
 * The first tier is what `deno task test` runs, and its result does not depend on the machine's
 * speed. The second has the slow tests, and the timed ones, which run with nothing beside them.
 * A test is in the second tier if its file is listed here, or if it has the option `tier`.
 *
 * @module
 */

/** `"quick"` is the first tier. The other two make up the second. */
export type Tier = "quick" | "slow" | "timed";

/** Some tests of some files. */
export interface Selection {
  readonly files: readonly string[];
  /** The value that the tests have for the option `tier`. If it is missing, all tests run. */
  readonly mark?: "none" | "slow" | "timed";
}

/** Folders and files of stress tests, and of tests that start many processes. */
export const SLOW: readonly string[] = [];

/** Folders and files of tests that put an upper bound on real time. */
export const TIMED: readonly string[] = ["tests/robustness/timed/"];

/** Finds the tests of a tier among some files. Every test belongs to exactly one tier. */
export function selectTier(
  tier: Tier,
  files: readonly string[],
  read: (file: string) => string,
): readonly Selection[] {
  const unmarked: Selection = {
    files: files.filter((file) => tierOf(file) === tier),
    mark: "none",
  };
  if (tier === "quick") return [unmarked];
  const marked = files.filter((file) => read(file).includes(`tier: "${tier}"`));
  return [unmarked, { files: marked, mark: tier }];
}

function tierOf(file: string): Tier {
  if (TIMED.some((path) => file.startsWith(path))) return "timed";
  return SLOW.some((path) => file.startsWith(path)) ? "slow" : "quick";
}
