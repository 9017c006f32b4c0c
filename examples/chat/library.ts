/**
 * Installs and loads Transformers.js. It lives in the user's cache, not among the project's packages.
 *
 * @module
 */

// deno-lint-ignore-file no-console -- an example shows its output

import { exec } from "node:child_process";
import { existsSync } from "node:fs";
import { mkdir, writeFile } from "node:fs/promises";
import { createRequire } from "node:module";
import { homedir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { promisify } from "node:util";

const PACKAGE = "@huggingface/transformers";
const VERSION = "4.4.0";
const CACHE = process.env.XDG_CACHE_HOME || join(homedir(), ".cache");

/** Holds the library and the models. Delete it to remove them. */
export const LIBRARY_FOLDER: string = join(CACHE, "pulsing-chat");

/** The part of the library that this example uses. */
export interface Transformers {
  readonly env: { cacheDir: string };
  readonly TextStreamer: new (tokenizer: Tokenizer, options: object) => object;
  readonly InterruptableStoppingCriteria: new () => { interrupt(): void };
  pipeline(task: string, model: string, options: object): Promise<Pipeline>;
}

/** A loaded model with its tokenizer. */
export interface Pipeline {
  (text: string, options: object): Promise<{ readonly data: Float32Array }>;
  readonly tokenizer: Tokenizer;
  readonly model: { generate(options: object): Promise<{ readonly size: number }> };
}

interface Tokenizer {
  encode(text: string): number[];
  apply_chat_template(messages: object[], options: object): { input_ids: { size: number } };
}

/** Installs the library unless it is there. Returns `false`, and says why, if that fails. */
export async function installLibrary(): Promise<boolean> {
  const mark = join(LIBRARY_FOLDER, `installed-${VERSION}`);
  if (existsSync(mark)) return true;
  console.log(`Installing ${PACKAGE} into ${LIBRARY_FOLDER} (--sample skips this)`);
  try {
    await mkdir(LIBRARY_FOLDER, { recursive: true });
    const manifest = { private: true, dependencies: { [PACKAGE]: VERSION } };
    await writeFile(join(LIBRARY_FOLDER, "package.json"), JSON.stringify(manifest));
    // The packages bring their CPU binaries. Their scripts would download GPU support.
    await promisify(exec)("npm install --ignore-scripts --no-audit", { cwd: LIBRARY_FOLDER });
    await writeFile(mark, "");
    return true;
  } catch (error) {
    console.log(`Cannot install ${PACKAGE}: ${error}`);
    return false;
  }
}

/** Loads the installed library. */
export function library(): Transformers {
  const loaded: Transformers = createRequire(join(LIBRARY_FOLDER, "package.json"))(PACKAGE);
  loaded.env.cacheDir = join(LIBRARY_FOLDER, "models");
  return loaded;
}
