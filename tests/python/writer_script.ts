/** Three callers stream from a real language model, and one leaves early. `check python` runs it. */

import assert from "node:assert/strict";
import * as pul from "../../mod.ts";

const TOKENS = 12;

interface Api {
  tokens(prompt: string, count: number): Generator<string>;
  text(prompt: string, count: number, temperature: number): string;
  has_gradients(): boolean;
}

const Writer = pul.python<Api>(new URL("writer.py", import.meta.url), "Writer", {
  concurrency: "sequential",
});

await pul.init({ logger: pul.silentLogger });
const writer = await Writer.spawn();
const prompts = ["The capital of France is", "Once upon a time there was"];
const expected = await Promise.all(prompts.map((prompt) => writer.text(prompt, TOKENS, 2)));
assert.notEqual(expected[0], expected[1]);

for (const place of [0, 1, 2]) {
  const callers = prompts.map((prompt) => () => readAll(prompt)).toSpliced(place, 0, leaveEarly);
  const texts = await Promise.all(callers.map((call) => call()));
  assert.deepEqual(texts.toSpliced(place, 1), expected);
  assert.ok(await writer.has_gradients());
}
await pul.shutdown();

async function readAll(prompt: string): Promise<string> {
  return (await Array.fromAsync(writer.tokens(prompt, TOKENS))).join("");
}

async function leaveEarly(): Promise<string> {
  for await (const token of writer.tokens("A long story begins", 500)) return token;
  assert.fail("the stream is empty");
}
