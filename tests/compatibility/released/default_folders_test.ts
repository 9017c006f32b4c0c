/** What the last release has stored without a `storage` or a `name` opens after the upgrade steps. */

import assert from "node:assert/strict";
import process from "node:process";
import { temporaryFolder } from "../../tools/temporary_folder.ts";
import { Host } from "./default_folders_host.ts";
import { startOld } from "./old_process.ts";
import { test } from "./release.ts";

const PROGRAM = new URL("./default_folders_host.ts", import.meta.url);

test("the last release's default folders open, also a class that had only its own name", async () => {
  await using folder = await temporaryFolder();
  await using old = await startOld<Host>(PROGRAM);
  await old.host.enter(folder.path);
  await old.host.shop("a", {}, { backend: "sqlite" }, { backend: "sqlite" });

  const today = new Host();
  const before = process.cwd();
  using back = new DisposableStack();
  back.defer(() => today.enter(before));
  today.enter(folder.path);
  const all = (...items: string[]) => ({ cart: items, orders: items, mails: items });
  assert.deepEqual(await today.shop("b", {}, { name: "Cart" }, {}), all("a", "b"));
  const live = { production: true, shutdownOnSignal: false, storage: "sqlite" };
  assert.deepEqual(await today.shop("c", live, { name: "Cart" }, {}), all("a", "b", "c"));
});
