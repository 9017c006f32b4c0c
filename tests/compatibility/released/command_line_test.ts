/** Nodes of the release accept the command line, although they know neither visitors nor reports. */

import assert from "node:assert/strict";
import { summary } from "../../cli/bulk_rules.ts";
import { inThisProcess } from "../../cli/running_command.ts";
import { temporaryFolder } from "../../tools/temporary_folder.ts";
import { isLong } from "../../tools/test_length.ts";
import type { start } from "./bulk_host.ts";
import type { start as startLists } from "./list_host.ts";
import { startNode } from "./node_process.ts";
import { releasesSince, startWithRelease, test } from "./release.ts";

const CLUSTERS = {
  gossip: { passphrase: "" },
  ...(isLong && { "head, passphrase": { isHeadNode: true, passphrase: "q3Vt9sXw-7Lr2-mBd8Kp5z" } }),
};

for (const [kind, options] of Object.entries(CLUSTERS)) {
  test(`the command line uses a node of the release without joining it (${kind})`, async () => {
    const script = new URL("./node_script.ts", import.meta.url);
    await using child = await startWithRelease(script, ["release", JSON.stringify(options)]);
    const pulsing = inThisProcess({
      PULSING_SEEDS: child.line,
      PULSING_PASSPHRASE: options.passphrase,
    });
    assert.equal((await pulsing("status").values())[0].nodes[0].state, "alive");
    assert.equal((await pulsing("actors").values())[0].length, 3);
    assert.deepEqual(await pulsing("call release count 2").values(), [0, 1]);
    const [{ actors, alert }] = await pulsing("top Peer -n 1 --interval 1ms").values();
    assert.ok(actors.length === 2 && alert.includes("too old"));
    await using reader = pulsing("topic news --limit 1");
    await reader.noted("Reading");
    await pulsing("topic news --publish hello").values();
    assert.deepEqual(await reader.values(), ["hello"]);
    await pulsing("queue nothing").error(4);
    assert.equal((await pulsing("call system/core members").values())[0].length, 1);
  });
}

for (const release of releasesSince("0.2.0")) {
  test(`pulsing workflow shows a run on a host of ${release}`, async () => {
    await using folder = await temporaryFolder();
    const program = new URL("./bulk_host.ts", import.meta.url);
    await using old = await startNode<typeof start>(release, program, folder.path);
    await old.host.fail("a");
    const pulsing = inThisProcess({ PULSING_SEEDS: old.addr });
    const [{ error, steps }] = await pulsing("workflow w a").values();
    assert.equal(error, "broken");
    assert.equal(steps[0].value, release === "0.2.0" ? undefined : "broken");
  });
}

// A host of 0.3.0 knows only some of the filters.
for (const release of ["0.3.0", ...releasesSince("0.4.0")] as const) {
  test(`bulk commands keep to their filters on a host of ${release}`, async () => {
    await using folder = await temporaryFolder();
    const program = new URL("./bulk_host.ts", import.meta.url);
    await using old = await startNode<typeof start>(release, program, folder.path);
    const pulsing = inThisProcess({ PULSING_SEEDS: old.addr });
    const bulk = async (words: string) => (await pulsing(`workflow w --yes ${words}`).values())[0];
    assert.equal((await bulk("--delete --paused")).matched, 0);
    assert.equal((await bulk("--cancel --force --prefix c")).cancelled, 1);
    assert.equal((await bulk("--delete --older-than 1h")).matched, 0);
    const answer = () => old.host.fail("a").then(() => "y\n");
    assert.deepEqual(
      await pulsing("workflow w --delete --state running,waiting", { answer }).values(),
      summary({ matched: 2, deleted: 1, skipped: 1 }),
    );
    assert.equal((await bulk("--retry --state failed")).retried, 1);
    assert.deepEqual((await pulsing("workflow w").values()).map(({ id }) => id), ["c", "a"]);
  });
}

test("an entity on a host of 0.3.0 shows its state and the size of its list, but no items", async () => {
  const program = new URL("./list_host.ts", import.meta.url);
  await using old = await startNode<typeof startLists>("0.3.0", program);
  const pulsing = inThisProcess({ PULSING_SEEDS: old.addr });
  const [{ state, collections: [list] }] = await pulsing("entity Chat ann").values();
  assert.deepEqual([state, list.size, list.items], [{ title: "parcel" }, 1, []]);
  assert.match(list.error, /needs version 0\.4\.0/);
  assert.equal((await pulsing("entity Chat ann --items messages").error(1)).message, list.error);
});

test("an entity on a host of 0.4.0 shows the items of its list", async () => {
  const program = new URL("./list_host.ts", import.meta.url);
  await using old = await startNode<typeof startLists>("0.4.0", program);
  const pulsing = inThisProcess({ PULSING_SEEDS: old.addr });
  const [{ collections: [list] }] = await pulsing("entity Chat ann").values();
  assert.match(JSON.stringify(list.items), /"hi"/);
});
