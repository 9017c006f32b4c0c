/**
 * The chat example with a real language model.
 *
 * @module
 */

import assert from "node:assert/strict";
import {
  ChildProcess,
  type Runtime,
  runtimeCommand,
} from "../../../lib/testing/processes/child_process.ts";
import { eventually } from "../../harness.ts";

/** A real part that cannot be installed or downloaded. */
export class Missing extends Error {}

/**
 * Returns the model's answer.
 *
 * @param model A folder with the model; without it, the example downloads its own.
 * @throws {Missing} The example has fallen back to samples, and no folder was given.
 */
export async function checkChatExample(
  runtime: Runtime,
  model: string | undefined,
): Promise<string> {
  let output = "";
  await using _example = new ChildProcess({
    command: await runtimeCommand(runtime),
    script: new URL("../../../examples/chat/main.ts", import.meta.url),
    args: ["--port", "0", "--workers", "1", ...model ? ["--model", model] : []],
    onLine: (line) => output += `${line}\n`,
  });
  const url = await eventually(() => /^Chat: (.*)/m.exec(output)?.[1], { timeoutMs: 600_000 });
  const fallback = /^.*(?:Cannot install|serves samples instead).*/m.exec(output)?.[0];
  if (fallback !== undefined) throw new (model ? Error : Missing)(`${fallback}; see --onnx`);
  const post = async (path: string, body: object) =>
    await (await fetch(`${url}v1/${path}`, { method: "POST", body: JSON.stringify(body) })).json();

  const input = ["a small cat", "a kitten", "the tax return"];
  const { data } = await post("embeddings", { model: "embedder", input });
  const likeness = (index: number) =>
    data[0].embedding.reduce(
      (sum: number, x: number, at: number) => sum + x * data[index].embedding[at],
      0,
    );
  assert.ok(likeness(1) > likeness(2) + 0.3, `${likeness(1)} and ${likeness(2)}`);

  const messages = [{ role: "user", content: "What is the capital of France?" }];
  const { choices } = await post("chat/completions", { model: "chat", messages, max_tokens: 10 });
  assert.match(choices[0].message.content, /Paris/);
  return choices[0].message.content;
}
