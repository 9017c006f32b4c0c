/** Collections and deletes on the real storages, and on the simulator's disk. */

import assert from "node:assert/strict";
import * as pul from "../../mod.ts";
import { skip, test } from "../harness.ts";
import { NatsProcess, whyNoNats } from "../nats/nats_server.ts";
import { temporaryFolder } from "../tools/temporary_folder.ts";
import { Book, bookAt, contents, EMPTY, fill, FILLED, startBooks } from "./book.ts";
import { type Box, code, KEYS } from "./rig.ts";

const run = (body: (self: Book) => unknown) => code(body as (self: Box) => unknown);

/** Each step runs on a system of its own, so it sees only what the one before has stored. */
async function outlivesItsNodes(storage: pul.EntityOptions<Box["state"]>): Promise<void> {
  const large = Array.from({ length: 300 }, (_, n) => `${n}`.padEnd(5_000)); // over 1 MiB together
  const steps: [change: (self: Book) => unknown, after: unknown][] = [
    [fill, FILLED],
    [({ pages }) => pages.push(...large), { ...FILLED, pages: ["a", "b", ...large] }],
    [
      ({ pages, notes }) => {
        pages.deleteBefore(301), pages.set(301, "last"), notes.clear(), notes.set("\0", 1);
      },
      { items: ["item"], pages: ["last"], notes: [["\0", 1]] },
    ],
    [() => pul.context().delete(), EMPTY],
    [fill, FILLED],
    [() => {}, FILLED],
  ];
  let before: unknown = EMPTY;
  for (const [change, after] of steps) {
    await using system = await pul.actorSystem({ storage: "memory", logger: pul.silentLogger });
    const book = pul.entity(Book, { name: "Book", ...storage, readOnly: ["look"], system }).at("a");
    assert.deepEqual(await book.look(run(contents)), before);
    await book.run(run(change));
    assert.deepEqual(await book.look(run(contents)), before = after);
  }
}

test("entity collections on sqlite: outlive their nodes", async () => {
  await using folder = await temporaryFolder();
  await outlivesItsNodes({ backend: "sqlite", storagePath: folder.path });
});

if (whyNoNats !== undefined) skip("entity collections on NATS", whyNoNats);
else {
  test("entity collections on NATS: outlive their nodes", async () => {
    await using server = await NatsProcess.start();
    await outlivesItsNodes({ backend: "nats", backendOptions: { servers: server.address } });
  });
}

test("entity collections on a simulated disk: a crash of all nodes keeps items and deletes", async () => {
  await using rig = await startBooks(2, { backend: "sqlite" });
  await rig.run(Promise.all(KEYS.map((key) => bookAt(rig, key).run(fill))));
  await rig.run(rig.at(KEYS[0]!).$delete());
  rig.cluster.kill(0), rig.cluster.kill(1);
  await rig.cluster.restart(0);
  rig.host(0);
  const found = await rig.run(Promise.all(KEYS.map((key) => bookAt(rig, key).look(contents))));
  // One by one: once it has compared a cycle, Deno's deepEqual rejects an object that comes twice.
  for (const [n, one] of found.entries()) assert.deepEqual(one, n === 0 ? EMPTY : FILLED);
});
