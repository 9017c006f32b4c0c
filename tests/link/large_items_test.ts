import assert from "node:assert/strict";
import * as pul from "../../mod.ts";
import { test } from "../harness.ts";

class Files {
  async *read(sizes: readonly number[]) {
    for (const size of sizes) yield { bytes: new Uint8Array(size) };
  }
}

test("a stream goes on after a large item that its link has sent at once", async () => {
  await using one = await pul.actorSystem({ addr: "127.0.0.1:0" });
  await using two = await pul.actorSystem({ addr: "127.0.0.1:0", seeds: [one.addr!] });
  await one.spawnClass(Files, { name: "files" });
  const files = (await two.resolve("files", { timeoutMs: 15_000 })).asType(Files);
  for (const size of [65_536, 262_144, 2_000_000]) {
    const sizes = [40, size, size, 40, size, size, size, size];
    const items = await Array.fromAsync(
      files.$with({ signal: AbortSignal.timeout(15_000) }).read(sizes),
    );
    assert.deepEqual(items.map(({ bytes }) => bytes.length), sizes);
  }
});
