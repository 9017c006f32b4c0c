/** The port and the models, from the command line and the environment. */

import process from "node:process";
import { parseArgs } from "node:util";
import { createOpenAICompatible } from "@ai-sdk/openai-compatible";
import { scriptedModel } from "./scripted_model.ts";

const HELP = `deno task agent [--port N] [--join HOST:PORT] [--model-url URL --model NAME]

  --port N                the port on 127.0.0.1; 0 picks a free one (default 7800)
  --join HOST:PORT        another node of the agent; may be repeated
  --model-url URL         an OpenAI-compatible server, such as http://127.0.0.1:11434/v1;
                          without it, a script answers
  --model NAME            the model on that server
  --embedding-model NAME  its model for documents; without it, documents are found by their words
  --python-embeddings     embed documents with all-MiniLM-L6-v2 in Python; it needs
                          pip install sentence-transformers

  MODEL_API_KEY           the key for that server
  PULSING_STORAGE         a postgresql:// or nats:// URL (default sqlite:agent_storage)`;

function readFlags() {
  try {
    return parseArgs({
      options: {
        "port": { type: "string", default: "7800" },
        "join": { type: "string", multiple: true, default: [] },
        "model-url": { type: "string" },
        "model": { type: "string", default: "default" },
        "embedding-model": { type: "string" },
        "python-embeddings": { type: "boolean" },
        "help": { type: "boolean", short: "h" },
      },
    }).values;
  } catch (error) {
    console.error(`${error}\n\n${HELP}`);
    process.exit(2);
  }
}

export const flags = readFlags();
if (flags.help) {
  console.log(HELP);
  process.exit(0);
}

const scripted = createOpenAICompatible({
  name: "scripted",
  baseURL: "http://scripted.invalid",
  includeUsage: true,
  fetch: (url, init) => scriptedModel(new Request(url, init)),
});
const [baseURL, apiKey] = [flags["model-url"], process.env.MODEL_API_KEY];
const provider = baseURL
  ? createOpenAICompatible({ name: "server", baseURL, apiKey, includeUsage: true })
  : scripted;

export const chatModel = provider.chatModel(flags.model);
export const embeddingModel = flags["embedding-model"]
  ? provider.embeddingModel(flags["embedding-model"])
  : scripted.embeddingModel("words");
