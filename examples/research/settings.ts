/** The port and the model, from the command line and the environment. */

import process from "node:process";
import { parseArgs } from "node:util";
import { createOpenAICompatible } from "@ai-sdk/openai-compatible";
import { scriptedModel } from "./scripted_model.ts";

const HELP = `deno task research [TOPIC] [OPTIONS]

Researches a topic with 20 agents, five at a time, and shows their progress. Ctrl+C cancels. After
a kill, the same command continues.

  --tenant NAME     whose research it is (default acme)
  --list            print the tenant's runs instead
  --serve           only be a node, with a gateway on its port
  --port N          the port on 127.0.0.1 (default: a free one)
  --join HOST:PORT  another node of the service; may be repeated
  --model-url URL   an OpenAI-compatible server; without it, a script answers
  --model NAME      the model on that server

  MODEL_API_KEY     the key for that server
  PULSING_STORAGE   a postgresql:// or nats:// URL (default sqlite:research_storage)`;

function readFlags() {
  try {
    const { values, positionals } = parseArgs({
      allowPositionals: true,
      options: {
        "tenant": { type: "string", default: "acme" },
        "list": { type: "boolean" },
        "serve": { type: "boolean" },
        "port": { type: "string", default: "0" },
        "join": { type: "string", multiple: true, default: [] },
        "model-url": { type: "string" },
        "model": { type: "string", default: "default" },
        "help": { type: "boolean", short: "h" },
      },
    });
    if (!values.help) return { ...values, topic: positionals.join(" ") || "bees" };
  } catch (error) {
    console.error(`${error}\n\n${HELP}`);
    process.exit(2);
  }
  console.log(HELP);
  process.exit(0);
}

export const flags = readFlags();

const provider = createOpenAICompatible({
  name: "model",
  baseURL: flags["model-url"] ?? "http://scripted.invalid",
  apiKey: process.env.MODEL_API_KEY,
  includeUsage: true,
  supportsStructuredOutputs: true,
  fetch: flags["model-url"] ? fetch : (url, init) => scriptedModel(new Request(url, init)),
});

export const model = provider.chatModel(flags.model);
