/**
 * A chat in the browser. This process is the router, and each worker process runs the models.
 *
 * @module
 */

// deno-lint-ignore-file no-console -- an example shows its output

import process from "node:process";
import { parseArgs } from "node:util";
import * as pul from "@pulsing/core";
import { installLibrary, LIBRARY_FOLDER } from "./library.ts";
import { router } from "./router.ts";
import { WorkerProcess } from "./worker_process.ts";

const MODEL = "HuggingFaceTB/SmolLM2-135M-Instruct";

const HELP = `deno task chat [--sample] [--model NAME] [--workers N] [--port N]

Serves a chat page and the OpenAI API. The first start downloads the models and their library
into ${LIBRARY_FOLDER}.

  --sample      downloads nothing; the workers generate sample tokens
  --model NAME  a Hugging Face chat model with 8-bit ONNX weights, or a folder with one
                (default ${MODEL})
  --workers N   the number of worker processes, 1 to 8 (default 2)
  --port N      the port on 127.0.0.1; 0 picks a free one (default 7800)`;

const OPTIONS = {
  sample: { type: "boolean" },
  model: { type: "string", default: MODEL },
  workers: { type: "string", default: "2" },
  port: { type: "string", default: "7800" },
  help: { type: "boolean", short: "h" },
} as const;

async function main(): Promise<void> {
  const { values } = parseArgs({ options: OPTIONS });
  if (values.help) return console.log(HELP);
  if (!/^[1-8]$/.test(values.workers)) {
    throw new RangeError(`Cannot use --workers ${values.workers}: expected 1 to 8`);
  }
  const workers: WorkerProcess[] = [];
  const http = router(workers).fetch;
  const system = await pul.init({ addr: `127.0.0.1:${values.port}`, http, shutdownOnSignal: true });

  const model = !values.sample && await installLibrary() ? [values.model] : [];
  if (model.length === 0) console.log("No model is loaded: the answers are sample tokens.");
  for (let n = 1; n <= Number(values.workers); n++) {
    const worker = new WorkerProcess(`worker-${n}`, system, model);
    workers.push(worker);
    await worker.start(); // one at a time, so that only the first one downloads the models
  }
  console.log(`OpenAI API: http://${system.addr}/v1 (models "chat" and "embedder")`);
  console.log(`Chat: http://${system.addr}/`);
}

await main().catch((error: Error) => {
  console.error(error.message);
  process.exit(1);
});
