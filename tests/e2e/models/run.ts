/**
 * Real language models: two llama.cpp servers behind a router, and the chat example.
 *
 * @module
 */

// deno-lint-ignore-file no-console -- a command-line tool

import process from "node:process";
import type { Runtime } from "../../../lib/testing/processes/child_process.ts";
import { readArguments, runTool, UsageError } from "../../tools/command_line.ts";
import { freePort } from "../../transports/loopback.ts";
import { checkChatExample, Missing } from "./chat_example.ts";
import { downloadModel, installServer, LlamaServer } from "./llama.ts";
import { checkCommands, type Step } from "./three_commands.ts";

const HELP =
  `deno task check models [--short] [--only PART] [--gguf FILE] [--server FILE] [--onnx FOLDER]

Runs the commands of docs/model_servers.md with two llama.cpp servers: with the SDKs of OpenAI and
Anthropic, with interleaved conversations, and with a server that is killed under load.
Then it runs the chat example with its model. Both run on Deno and on Bun. A part whose program or
model cannot be fetched prints SKIP.

--short   only the servers, and only on Deno
--only    servers or chat
--gguf    SmolLM2-135M-Instruct for llama.cpp; default PULSING_TEST_GGUF, else it is downloaded
--server  llama-server; default PULSING_TEST_LLAMA_SERVER, else the PATH, else micromamba installs it
--onnx    that model for the chat example; default PULSING_TEST_ONNX, else it is downloaded`;

const counts = { passed: 0, failed: 0, skipped: 0 };

const step: Step = async (name, run) => {
  try {
    const result = await run();
    counts.passed++;
    console.log(`OK    ${name}${result ? `: ${JSON.stringify(result)}` : ""}`);
  } catch (error) {
    if (error instanceof Missing) return skip(name, error.message);
    counts.failed++;
    console.log(`FAIL  ${name}:`, error);
  }
};

await runTool(async (args) => {
  const { env } = process;
  const { help, short, only = short ? "servers" : undefined, ...given } = readArguments(args, {
    short: { type: "boolean" },
    only: { type: "string" },
    gguf: { type: "string", default: env.PULSING_TEST_GGUF ?? "" },
    server: { type: "string", default: env.PULSING_TEST_LLAMA_SERVER ?? "" },
    onnx: { type: "string", default: env.PULSING_TEST_ONNX ?? "" },
    help: { type: "boolean" },
  });
  if (help) return (console.log(HELP), 0);
  if (![undefined, "servers", "chat"].includes(only)) {
    throw new UsageError(`Unknown part '${only}'`);
  }
  const runtimes: readonly Runtime[] = short ? ["deno"] : ["deno", "bun"];
  if (only !== "chat") await checkServers(runtimes, given);
  for (const runtime of only === "servers" ? [] : runtimes) {
    await step(
      `the chat example answers with a real model on ${runtime}`,
      () => checkChatExample(runtime, given.onnx),
    );
  }
  console.log(`${counts.passed} passed, ${counts.failed} failed, ${counts.skipped} skipped`);
  return counts.failed === 0 ? 0 : 1;
});

async function checkServers(
  runtimes: readonly Runtime[],
  { gguf, server }: { gguf: string; server: string },
): Promise<void> {
  try {
    gguf ||= await downloadModel();
    server ||= await installServer();
  } catch (error) {
    return skip("ALL TESTS WITH LLAMA.CPP", `${error}; see --gguf and --server`);
  }
  await using one = new LlamaServer(server, gguf, await freePort());
  await using two = new LlamaServer(server, gguf, await freePort());
  for (const runtime of runtimes) {
    console.log(`== the commands on ${runtime}`);
    await Promise.all([one, two].map((server) => server.kill().then(() => server.start())));
    await checkCommands(runtime, [one, two], step);
  }
}

function skip(name: string, why: string): void {
  counts.skipped++;
  console.log(`SKIP  ${name}: ${why}`);
}
