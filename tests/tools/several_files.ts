/**
 * Runs several test files in one isolate of Deno, which loads the modules they share once.
 *
 * ```sh
 * deno test -A tests/tools/several_files.ts -- tests/tools/harness_test.ts tests/tools/report_test.ts
 * ```
 *
 * A file that cannot be loaded is a failed test, and the others run.
 *
 * @module
 */

import { test } from "../harness.ts";

for (const file of Deno.args) {
  try {
    await import(new URL(`../../${file}`, import.meta.url).href);
  } catch (error) {
    test(`${file} can be loaded`, () => {
      throw error;
    });
  }
}
