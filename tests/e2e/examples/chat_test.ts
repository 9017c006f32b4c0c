import assert from "node:assert/strict";
import { ChildProcess, runtimeCommand } from "../../../lib/testing/processes/child_process.ts";
import { eventually, runtime, test } from "../../harness.ts";
import { outcomeOf } from "../../openai/serving.ts";

test(
  "the chat example runs without a download, says so, and takes its workers with it",
  async () => {
    let output = "";
    // Disposing waits until the output has closed, which the workers share.
    await using _example = new ChildProcess({
      command: await runtimeCommand(runtime),
      script: new URL("../../../examples/chat/main.ts", import.meta.url),
      args: ["--sample", "--port", "0", "--workers", "1"],
      onLine: (line) => output += `${line}\n`,
    });
    const url = await eventually(() => /^Chat: (.*)/m.exec(output)?.[1], { timeoutMs: 90_000 });
    assert.match(output, /answers are sample tokens/);
    assert.match(await (await fetch(`${url}`)).text(), /<title>Pulsing chat/);

    const post = (path: string, body: object) =>
      fetch(`${url}v1/${path}`, { method: "POST", body: JSON.stringify(body) });
    const messages = [{ role: "user", content: "hello" }];
    const chat = await post("chat/completions", {
      model: "chat",
      messages,
      stream: true,
      max_tokens: 4,
    });
    assert.equal(await outcomeOf(chat), "These are sample tokens:[DONE]");
    const { data } = await (await post("embeddings", { model: "embedder", input: "hello" })).json();
    assert.equal(data[0].embedding.length, 384);
  },
  { tier: "slow" },
);
