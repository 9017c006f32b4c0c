/** What is logged when a stream in the arguments of a remote call cannot clean up. */

import assert from "node:assert/strict";
import { type LogEntry, loggerOf } from "../../lib/base/platform/logger.ts";
import * as pul from "../../mod.ts";
import { eventually, test } from "../harness.ts";

class Reader {
  async first(items: AsyncIterable<number>): Promise<number | undefined> {
    for await (const item of items) return item;
    return undefined;
  }
}

test("an error of an upload's finally block is logged, but not one that its reader got", async () => {
  const logged: LogEntry[] = [];
  const logger = loggerOf((entry) => logged.push(entry));
  await using host = await pul.actorSystem({ addr: "127.0.0.1:0", logger: pul.silentLogger });
  await using caller = await pul.actorSystem({ addr: "127.0.0.1:0", seeds: [host.addr!], logger });
  await host.spawnClass(Reader, { name: "reader" });
  const reader = (await caller.resolve("reader", { timeoutMs: 15_000 })).asType(Reader);

  const broken = new ReadableStream<number>({ pull: (out) => out.error(new Error("no source")) });
  await assert.rejects(async () => await reader.first(broken), /no source/);
  const savePosition = () => Promise.reject(new Error("the disk is full"));
  async function* rows() {
    try {
      for (let row = 1; row < 1_000_000; row++) yield row;
    } finally {
      await savePosition();
    }
  }
  assert.equal(await reader.first(rows()), 1);

  const warnings = () =>
    logged.filter(({ message }) => message === "a stream's finally block failed");
  await eventually(() => warnings().length > 0);
  assert.equal(warnings().length, 1);
  assert.match(String(warnings()[0]?.fields?.["error"]), /the disk is full/);
});
