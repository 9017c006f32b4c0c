/** Backups from and into PostgreSQL and NATS. */

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { readFileSync } from "node:fs";
import { ownRuntime } from "../../../lib/testing/processes/child_process.ts";
import type * as pul from "../../../mod.ts";
import { eventually } from "../../harness.ts";
import { NatsProcess, whyNoNats } from "../../nats/nats_server.ts";
import {
  PASSWORD,
  PgBouncerProcess,
  whyNoPgBouncer,
  whyNoPostgres,
} from "../../postgres/server.ts";
import { groupWith } from "../../tools/check_groups.ts";
import { startScript } from "../../tools/other_runtime.ts";
import { isLong } from "../../tools/test_length.ts";
import {
  backUpShop,
  bytesOf,
  expectLargeCopy,
  expectManyCopied,
  expectRestores,
  expectRetry,
  Shop,
  start,
} from "../shop.ts";
import { Storages } from "../storages.ts";

const VERSION_1 = new Uint8Array(readFileSync(new URL("../version_1.backup", import.meta.url)));

const check = groupWith(
  { name: "backups on servers", whyNot: whyNoPostgres ?? whyNoNats },
  (stack) => Promise.resolve(stack.use(new Storages())),
);
const longCheck: typeof check = isLong ? check : () => {};

check(
  "a backup of PostgreSQL has no password, and is restored into NATS and from there back",
  async (storages) => {
    const bytes = await backUpShop(await storages.next("postgres"));
    for (const secret of [PASSWORD, encodeURIComponent(PASSWORD)]) {
      assert.ok(!Buffer.from(bytes).includes(secret));
    }
    await using onNats = await start(await storages.next("nats"));
    assert.equal((await onNats.restore(bytes)).isOneMoment, true);
    let isOneMoment = true;
    const back = await bytesOf(
      onNats.backup({ onProgress: (now) => isOneMoment = now.isOneMoment }),
    );
    assert.equal(isOneMoment, false);
    await Promise.all([
      new Shop(onNats).expectCopy(),
      expectRestores(back, await storages.next("postgres")),
    ]);
  },
);

check("a backup names a queue with the same prefix on another NATS server", async (storages) => {
  const storage = await storages.next("nats");
  await using other = await NatsProcess.start();
  await using system = await start(storage);
  const backendOptions = { ...storage.backendOptions, servers: [other.address] };
  await system.queue.write("near", { numBuckets: 1 });
  await system.queue.write("far", { numBuckets: 1, backend: "nats", backendOptions });
  let names: string[] = [];
  await bytesOf(
    system.backup({ onProgress: ({ leftOut }) => names = leftOut.map(({ name }) => name) }),
  );
  assert.deepEqual(names, ["far"]);
});

longCheck("a backup of NATS is made through the hosts of a running app", async (storages) => {
  await expectRestores(
    await backUpShop(await storages.next("nats")),
    await storages.next("sqlite"),
  );
});

longCheck(
  "a backup of PostgreSQL is the state at its first read, also through PgBouncer",
  async (storages) => {
    await using bouncer = await PgBouncerProcess.start(await storages.postgres());
    await using source = await start({ backend: "postgres", backendOptions: { url: bouncer.url } });
    const shop = new Shop(source);
    await shop.fill();
    await using events = await source.queue.write("events");
    const pieces: Uint8Array[] = [];
    for await (const piece of source.backup()) {
      pieces.push(piece);
      await shop.carts.at("ann").fill("later", 1);
      await shop.orders.at(`later ${pieces.length}`).start();
      await events.put({ id: "later" });
    }
    await expectRestores(await bytesOf(ReadableStream.from(pieces)), await storages.next("sqlite"));
  },
  whyNoPgBouncer,
);

longCheck(
  "the waiting requests of the SQL functions reach PostgreSQL, and other backends name them",
  async (storages) => {
    const server = await storages.postgres();
    const schemaOf = ({ backendOptions }: pul.StorageOptions) => backendOptions?.["schema"];
    const [from, to] = [await storages.next("postgres"), await storages.next("postgres")];
    await backUpShop(from);
    await server.sql(`SELECT ${schemaOf(from)}.start_run('order', '"by sql"')`);
    await using source = await start(from);
    const bytes = await bytesOf(source.backup());
    await using onSqlite = await start(await storages.next("sqlite"));
    const { leftOut } = await onSqlite.restore(bytes);
    assert.deepEqual(leftOut.map(({ kind, name }) => [kind, name]), [["requests", "order"]]);
    await using copy = await start(to);
    await copy.restore(bytes);
    await copy.resume();
    const shop = new Shop(copy);
    await eventually(() => shop.executed.includes("charge"));
  },
);

for (const backend of ["postgres", "nats"] as const) {
  longCheck(
    `a large entity, a large batch and a log that begins late are copied whole (${backend})`,
    async (storages) => {
      await expectLargeCopy(await storages.next("sqlite"), await storages.next(backend));
      if (backend === "postgres") await expectLargeCopy(await storages.next(backend), "memory");
    },
  );

  longCheck(
    `each entity of a class of several pages is copied with its own items (${backend})`,
    async (storages) => await expectManyCopied(await storages.next(backend)),
  );

  longCheck(`a cut backup leaves the storage empty (${backend})`, async (storages) => {
    await expectRetry(VERSION_1, await storages.next(backend));
  });

  longCheck(
    `a restore that is killed cannot be resumed, and the next one begins anew (${backend})`,
    async (storages) => {
      const storage = await storages.next(backend);
      const script = new URL("../stalled_restore_script.ts", import.meta.url);
      {
        await using child = await startScript(ownRuntime, script, [JSON.stringify(storage)]);
        child.kill();
      }
      {
        await using system = await start(storage);
        await assert.rejects(system.resume(), { kind: "wrong-state" });
      }
      await expectRestores(VERSION_1, storage);
    },
  );

  longCheck(
    `a restore refuses a queue that another app has open (${backend})`,
    async (storages) => {
      const storage = await storages.next(backend);
      await using app = await start(storage);
      const writer = await app.queue.write("events");
      await using other = await start(storage);
      await assert.rejects(other.restore(VERSION_1), { kind: "storage-in-use" });
      await other.resume();
      await writer.put({ id: 1 });
    },
  );
}
