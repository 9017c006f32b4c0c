/**
 * What a project on Bun sees that checks its types with `tsc`: a package of TypeScript sources is
 * checked like its own files, by its own flags and without the types of a browser.
 */

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { fileURLToPath } from "node:url";
import { ownRuntime, runtimeCommand } from "../../../lib/testing/processes/child_process.ts";
import { sourceTest } from "../../harness.ts";

const COMPILER = fileURLToPath(
  new URL("../../../node_modules/typescript/bin/tsc", import.meta.url),
);
const PROJECT = fileURLToPath(new URL("./bun_project/", import.meta.url));

sourceTest("a Bun project with the strictest flags finds no error in the sources", async () => {
  const { command, args } = await runtimeCommand(ownRuntime);
  const errors = await new Promise<string>((resolve) => {
    execFile(command, [...args, COMPILER, "--project", PROJECT], (error, stdout, stderr) => {
      resolve(error === null ? "" : stdout + stderr || error.message);
    });
  });
  assert.equal(errors, "");
});
