/**
 * Which test files the arguments of `deno task test` select.
 *
 * @module
 */

import { posix } from "node:path";
import { UsageError } from "./command_line.ts";

/**
 * Returns the files that the names select, or all files if there is no name.
 *
 * A name is a test file or a folder. It may begin with `tests/` or `lib/`, or with neither, so
 * `entity`, `tests/entity/` and `lib/services/entity` are the same.
 *
 * @param files All test files, as paths below the root of the project.
 * @throws {UsageError} If a name selects nothing.
 */
export function selectFiles(files: readonly string[], names: readonly string[]): readonly string[] {
  if (names.length === 0) return files;
  const selected = new Set(names.flatMap((name) => filesOf(files, name)));
  return files.filter((file) => selected.has(file));
}

function filesOf(files: readonly string[], name: string): readonly string[] {
  const path = posix.normalize(name.replaceAll("\\", "/")).replace(/\/$/, "");
  const candidates = [
    path,
    `tests/${path}`,
    path.replace(/^lib\/(?:(?:actors|base|databases|operations|services)\/)?/, "tests/"),
  ];
  for (const candidate of candidates) {
    const found = files.filter((file) => file === candidate || file.startsWith(`${candidate}/`));
    if (found.length > 0) return found;
  }
  throw new UsageError(
    `Cannot run "${name}": expected deno, bun, node, a test file or a folder of tests/`,
  );
}
