/**
 * Puts the tested Deno and Bun on the `PATH` of the processes that this one starts.
 *
 * Without that, each of them would look for a missing runtime with `npx`, which takes a second.
 *
 * @module
 */

import { symlink } from "node:fs/promises";
import { delimiter, dirname, isAbsolute, join } from "node:path";
import process from "node:process";
import { bunCommand } from "./bun_command.ts";

/**
 * Changes the `PATH`. Call it on Deno. If Bun cannot be found, the tests that need it fail.
 *
 * @param folder Receives links to the executables, since npm names Bun's `bun.exe` on every system.
 */
export async function putRuntimesOnPath(folder: string): Promise<void> {
  const bun = await bunCommand();
  const folders = [folder];
  for (const [name, path] of Object.entries({ deno: process.execPath, bun })) {
    if (!isAbsolute(path)) continue;
    if (process.platform === "win32") folders.push(dirname(path));
    else await symlink(path, join(folder, name));
  }
  process.env.PATH = [...folders, process.env.PATH].join(delimiter);
}
