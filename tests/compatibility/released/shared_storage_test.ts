/** A node of the last release that still runs on a storage damages nothing that today's writes. */

import assert from "node:assert/strict";
import { eventually } from "../../harness.ts";
import { PostgresProcess, whyNoPostgres } from "../../postgres/server.ts";
import { temporaryFolder } from "../../tools/temporary_folder.ts";
import { Host } from "./node_host.ts";
import { startOld } from "./old_process.ts";
import { test } from "./release.ts";

const PROGRAM = new URL("./node_host.ts", import.meta.url);
const TOO_NEW = { kind: "not-decodable", message: /update this package/ };
const PATIENT = { timeoutMs: 60_000 };

test("the last release damages nothing that today has written to its SQLite folder", async () => {
  await using folder = await temporaryFolder();
  await share(`sqlite:${folder.path}`);
});

test("the last release damages nothing that today has written to its PostgreSQL", async () => {
  await using server = await PostgresProcess.start();
  await share(server.url);
}, whyNoPostgres);

async function share(storage: string): Promise<void> {
  await using process = await startOld<Host>(PROGRAM);
  const old = process.host;
  await using today = new Host();
  // The old node has an entity and a run in memory, and the queue open.
  await old.start({ storage });
  await old.add("ann", "old");
  await old.order("old");
  await eventually(async () => await old.stateOf("old") === "waiting", PATIENT);
  await old.put("old");

  await today.start({ storage });
  await today.add("ann", "new");
  await today.add("bob", "new");
  assert.deepEqual(await today.waiting(), ["old"]); // the next run is not indexed for a while
  await today.order("new");
  await eventually(async () => await today.stateOf("new") === "waiting", PATIENT);
  await today.addLater("bob", 1_000);
  await today.putEmoji(1);
  await today.putMails();
  await today.stop();

  // It meets the new data from memory, after a restart, in its index of runs and through a timer.
  await assert.rejects(old.add("ann", "lost"));
  await assert.rejects(old.waiting(), TOO_NEW);
  await old.start({ storage });
  await assert.rejects(old.add("ann", "lost"), TOO_NEW);
  await assert.rejects(old.add("bob", "lost"), TOO_NEW);
  await assert.rejects(old.answer("new", "lost"), TOO_NEW);
  await assert.rejects(old.waiting(), TOO_NEW);
  await assert.rejects(old.texts(), { kind: "not-decodable" });
  // It does not check the version of jobs, so it has to read them rightly.
  assert.deepEqual(await old.work("mails"), ["dead"]);
  await new Promise((resolve) => setTimeout(resolve, 1_500)); // the timer is due by then
  await old.stop();

  await today.start({ storage });
  await today.put("new");
  assert.deepEqual(await today.read("ann"), ["old", "new"]);
  await eventually(async () => (await today.read("bob")).length === 2, PATIENT);
  assert.deepEqual(await today.read("bob"), ["new", "by a timer"]);
  assert.deepEqual(await today.waiting(), ["new", "old"]);
  for (const id of ["old", "new"]) assert.equal(await today.answer(id, "yes"), "yes");
  assert.deepEqual(await today.texts(), [[1, false]]);
  assert.deepEqual(await today.work(), ["old", "new"]);
  assert.deepEqual(await today.work("mails"), []);
  assert.equal(await today.delayedMails(), 1);
}
