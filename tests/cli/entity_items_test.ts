import assert from "node:assert/strict";
import * as pul from "../../mod.ts";
import { skip, test } from "../harness.ts";
import { NatsProcess, whyNoNats } from "../nats/nats_server.ts";
import { temporaryFolder } from "../tools/temporary_folder.ts";
import { inThisProcess } from "./running_command.ts";
import { expectPages, Shelf } from "./shelves.ts";

test("pulsing entity pages through lists and maps in memory and on SQLite", async () => {
  await using folder = await temporaryFolder();
  await expectPages("memory");
  await expectPages(`sqlite:${folder.path}`);
});

if (whyNoNats !== undefined) skip("pulsing entity on NATS", whyNoNats);
else {
  test("pulsing entity pages through lists and maps on NATS", async () => {
    await using server = await NatsProcess.start();
    await expectPages(`nats://${server.address}`);
  });
}

test("pulsing entity prints items as escaped text, and refuses a wrong field or index", async () => {
  await using system = await pul.actorSystem({
    storage: "memory",
    addr: "127.0.0.1:0",
    logger: pul.silentLogger,
  });
  const shelves = pul.entity(Shelf, { name: "Shelf", system });
  await shelves.at("a").add(21, "a\u202eb");
  await shelves.at("huge").add(2, "x".repeat(1_100_000));
  const pulsing = inThisProcess({ PULSING_SEEDS: system.addr! });
  const shown = pulsing("entity Shelf a --text");
  assert.match(await shown.text(), /list of 21 items, newest first\n +20 +"a\\u202eb"/);
  await shown.noted("--items list --after='1'");
  for (const { items } of (await pulsing("entity Shelf huge").values())[0].collections) {
    assert.equal(items.length, 1);
  }
  assert.match((await pulsing("entity Shelf a --items x").error(4)).message, /has "list", "map"$/);
  for (const words of ["a --items other", "b --items list"]) {
    await pulsing(`entity Shelf ${words}`).error(4);
  }
  for (
    const words of [
      "a --items list --after x",
      "a --after 1",
      "--items list",
      "a --items list --delete",
    ]
  ) {
    await pulsing(`entity Shelf ${words}`).error(2);
  }
});
