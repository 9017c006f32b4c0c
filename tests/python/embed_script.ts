/** A real model with batches and a crash. `check python` copies it into projects that have installed us. */

import * as pul from "@pulsing/core";
import assert from "node:assert/strict";
import process from "node:process";

interface Api {
  embed(texts: string[]): Float32Array[];
  sizes(): number[];
  pid(): number;
  sleep(): void;
}

const Embedder = pul.python<Api>(new URL("./embed.py", import.meta.url), "Embedder", {
  batch: { embed: { maxItems: 32 } },
  restartPolicy: "on-failure",
});

await pul.init({ logger: pul.silentLogger });
const embedder = await Embedder.spawn();
const texts = ["A cat sleeps", "The kitten is napping", "Interest rates have risen"];
const embedEach = async () =>
  (await Promise.all(texts.map((text) => embedder.embed([text])))).flat();

const [cat, kitten, rates] = await embedEach();
assert.equal(cat?.length, 384);
assert.ok(similarity(cat!, kitten!) > 0.5 && similarity(cat!, rates!) < 0.2);
assert.deepEqual(await embedder.sizes(), [3]);

const pid = await embedder.pid();
const running = assert.rejects(embedder.sleep(), { kind: "node-lost", message: /SIGKILL/ });
const waiting = embedEach();
await new Promise((resolve) => setTimeout(resolve, 100));
process.kill(pid, "SIGKILL");
await running;
assert.ok(similarity((await waiting)[0]!, cat!) > 0.999);
assert.deepEqual(await embedder.sizes(), [3]);
assert.notEqual(await embedder.pid(), pid);
await pul.shutdown();

function similarity(one: Float32Array, other: Float32Array): number {
  return one.reduce((sum, value, index) => sum + value * other[index]!, 0);
}
