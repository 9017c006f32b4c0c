/** `run --watch` says what it cannot do. */

import assert from "node:assert/strict";
import { mkdirSync, writeFileSync } from "node:fs";
import process from "node:process";
import { watchSources } from "../../lib/cli/machine/watched_process.ts";
import { test } from "../harness.ts";
import { temporaryFolder } from "../tools/temporary_folder.ts";
import { inThisProcess } from "./running_command.ts";

test("run --watch says why its node has not started, and still ends at Ctrl+C", async () => {
  await using folder = await temporaryFolder();
  writeFileSync(`${folder.path}/main.ts`, "");
  using stack = new DisposableStack();
  stack.adopt(process.execPath, (execPath) => Object.assign(process, { execPath }));
  process.execPath = `${folder.path}/missing`;
  await using watcher = inThisProcess()(["run", `${folder.path}/main.ts`, "--watch"]);
  await watcher.noted("Not started");
  assert.match(watcher.stderr, /ENOENT/);
  watcher.signal("SIGINT");
  assert.equal(await watcher.code, 0);
});

test("run --watch names the first folder that it does not watch", async () => {
  await using folder = await temporaryFolder();
  mkdirSync(`${folder.path}/near/far`, { recursive: true });
  const gap = () => {
    using watched = watchSources([`${folder.path}/main.ts`], () => {});
    return watched.gap;
  };
  assert.equal(gap(), undefined);
  for (let count = 2; count < 1_000; count++) mkdirSync(`${folder.path}/${count}`);
  assert.match(gap() ?? "", /far" and perhaps others are not watched/);
});
