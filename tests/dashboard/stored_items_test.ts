import assert from "node:assert/strict";
import { MemoryStorage } from "../../lib/services/entity/storage/memory_storage.ts";
import { TestCluster } from "../../lib/testing/mod.ts";
import * as pul from "../../mod.ts";
import { agent, Site } from "../ai/chat/site.ts";
import { Shelf } from "../cli/shelves.ts";
import { test } from "../harness.ts";
import { unescaped, viewerOf } from "./viewer.ts";

const SHELF = "view=entities&name=Shelf&key=";

test("the page shows the items of a sleeping entity on any node as text, and does not wake it", async () => {
  await using cluster = await TestCluster.start(2, { logger: pul.silentLogger });
  const [shelves] = [0, 1].map((index) =>
    pul.entity(Shelf, { name: "Shelf", system: cluster.at(index).system, idleMs: 100 })
  );
  await cluster.advance(2_000);
  for (const key of "abcdef") await cluster.run(shelves!.at(key).add(2, `<b>${key}\u202e`));
  await cluster.advance(5_000);
  assert.match(await viewerOf(cluster).text(SHELF), /Stored in Shelf a b c d e f /);
  for (const key of "abcdefa") {
    const text = await viewerOf(cluster).text(SHELF + key);
    assert.ok(
      text.includes(`asleep list list of 2 items, newest first Index Value 1 "<b>${key}\\u202e"`),
      text,
    );
    assert.match(text, /map of 2 items/);
  }
});

test("a page of a long list or map reads a bounded number of items, and links to the next", async () => {
  let readCount = 0;
  class Counting extends MemoryStorage {
    override *readItems(key: string, query: pul.ItemQuery): Generator<pul.StoredItem> {
      if (key.includes("broken") && query.kind === "map") throw new Error("the disk is gone");
      for (const item of super.readItems(key, query)) {
        readCount++;
        yield item;
      }
    }
  }
  await using cluster = await TestCluster.start(1, { logger: pul.silentLogger });
  const shelves = pul.entity(Shelf, {
    name: "Shelf",
    system: cluster.at(0).system,
    backend: () => new Counting(),
  });
  await cluster.run(shelves.at("a").add(5_000));
  const viewer = viewerOf(cluster);
  const html = await viewer.html(`${SHELF}a`);
  assert.match(html, /list of 5000 items.*map of more than 1000 items/s);
  assert.equal(readCount, 20 + 1_001);
  const follow = (text: string) =>
    viewer.text(unescaped(new RegExp(`href="\\?([^"]*)">${text}<`).exec(html)![1]!));
  readCount = 0;
  assert.match(await follow("Older"), /Value 4979 4979 .* 4960 Newest Older/);
  assert.match(await follow("Next"), /Value -1000020 20 .* 39 First Next/);
  assert.equal(readCount, 20 + 21);
  assert.match(await follow("Oldest"), /Shelf a .*Value 19 19 .* 0 0 Newest/);
  assert.match(await viewer.text(`${SHELF}a&items=list&after=x`), /as "after".* Newest/);
  await cluster.run(shelves.at("broken").add(1, "kept"));
  assert.match(await viewer.text(`${SHELF}broken`), /"kept".*the disk is gone/);
});

test("the page shows the turns of a chat, the newest first", async () => {
  await using site = await Site.start(agent());
  for (const text of ["parcel", "refund"]) await site.chat.at("ann", "1").send(text);
  const text = await viewerOf(site.cluster).text('view=entities&name=chat-c&key=["ann","1"]');
  assert.match(text, /turns map of 2 items.*"refund".*"re refund".*"parcel".*"re parcel"/);
});
