/** Finds or fetches llama.cpp and a small model, and runs the server. */

// deno-lint-ignore-file no-console -- a long download should be announced

import { execFile, spawn } from "node:child_process";
import { existsSync } from "node:fs";
import { mkdir, rename, writeFile } from "node:fs/promises";
import { join } from "node:path";
import process from "node:process";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { printedBy } from "../../../lib/testing/processes/child_process.ts";
import { eventually } from "../../harness.ts";
import { CACHE_FOLDER } from "../../tools/cache_folder.ts";
import { installForPython } from "../sdks/installation.ts";

const CACHE = join(CACHE_FOLDER, "pulsing-test-models");
const HUB = process.env.HF_ENDPOINT || "https://huggingface.co";
const REPOSITORY = "bartowski/SmolLM2-135M-Instruct-GGUF";
const FILE = "SmolLM2-135M-Instruct-Q8_0.gguf";
const ORIGINAL = "HuggingFaceTB/SmolLM2-135M-Instruct";
const FETCH_MS = 300_000;

/** The id under which the servers list the model. It is no valid name of an actor. */
export const MODEL = "HuggingFaceTB/SmolLM2-135M:q8_0";
export const SERVER_KEY = "key-of-the-llama-servers";

/** Downloads the model once, and returns its path. Some mirrors have only the original weights. */
export async function downloadModel(): Promise<string> {
  const path = join(CACHE, FILE);
  if (existsSync(path)) return path;
  console.log(`Downloading ${FILE} (145 MB) into ${CACHE}`);
  const signal = AbortSignal.timeout(FETCH_MS);
  const response = await fetch(`${HUB}/${REPOSITORY}/resolve/main/${FILE}`, { signal });
  const bytes = await response.bytes();
  await mkdir(CACHE, { recursive: true });
  if (response.ok) await writeFile(`${path}.part`, bytes);
  else await convertModel(`${path}.part`);
  await rename(`${path}.part`, path);
  return path;
}

async function convertModel(path: string): Promise<void> {
  console.log(`The hub does not have it; converting ${ORIGINAL}`);
  const script = fileURLToPath(new URL("to_gguf.py", import.meta.url));
  // The hub's client overflows on an inherited timeout of years.
  const hub = { HF_HUB_DISABLE_TELEMETRY: "1", HF_HUB_ETAG_TIMEOUT: `${FETCH_MS / 1_000}` };
  const options = { timeout: FETCH_MS, env: { ...process.env, ...hub } };
  await promisify(execFile)(await installForPython("gguf"), [script, ORIGINAL, path], options);
}

/** Returns `llama-server` of the `PATH`, or installs conda-forge's once. */
export async function installServer(): Promise<string> {
  if (await printedBy("llama-server", ["--version"]) !== undefined) return "llama-server";
  const prefix = join(CACHE, "llama");
  const path = join(prefix, "bin", "llama-server");
  if (existsSync(path)) return path;
  console.log(`Installing llama.cpp with micromamba into ${prefix}`);
  const args = ["create", "-y", "-q", "-p", prefix, "-c", "conda-forge", "llama.cpp=9222=cpu*"];
  await promisify(execFile)("micromamba", args, { timeout: FETCH_MS });
  return path;
}

/** A server with one thread that writes one answer at a time. It can be started again. */
export class LlamaServer implements AsyncDisposable {
  readonly addr: string;
  readonly #program: string;
  readonly #args: readonly string[];
  #kill = (): Promise<unknown> => Promise.resolve();

  /** @param flags Further arguments of the program. */
  constructor(program: string, gguf: string, port: number, flags: readonly string[] = []) {
    this.addr = `127.0.0.1:${port}`;
    this.#program = program;
    this.#args = [
      ...["-m", gguf, "--alias", MODEL, "--api-key", SERVER_KEY],
      ...`--host 127.0.0.1 --port ${port} -t 1 -np 1 -c 2048`.split(" "),
      ...flags,
    ];
  }

  /** Resolves when the model is loaded. */
  async start(): Promise<void> {
    const child = spawn(this.#program, this.#args, { stdio: ["ignore", "ignore", "pipe"] });
    let [log, hasEnded] = ["", false];
    child.stderr.on("data", (text) => log = (log + text).slice(-2_000));
    const ended = new Promise((resolve) => child.once("close", resolve).once("error", resolve))
      .then((how) => (hasEnded = true, how));
    this.#kill = () => (child.kill("SIGKILL"), ended);
    await eventually(async () => hasEnded || (await this.#get("health")).status === "ok", {
      timeoutMs: 120_000,
    });
    if (hasEnded) throw new Error(`Cannot start ${this.#program}: ${await ended}\n${log}`);
  }

  /** Whether it is writing an answer. */
  async isBusy(): Promise<boolean> {
    return (await this.#get("slots"))[0].is_processing;
  }

  /** Ends it as a crash would. */
  async kill(): Promise<void> {
    await this.#kill();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.kill();
  }

  async #get(path: string) {
    const headers = { authorization: `Bearer ${SERVER_KEY}`, connection: "close" };
    return await (await fetch(`http://${this.addr}/${path}`, { headers })).json();
  }
}
