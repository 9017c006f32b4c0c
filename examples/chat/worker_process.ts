/**
 * Starts and kills a worker process. In production, systemd or Kubernetes does this.
 *
 * @module
 */

import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import process from "node:process";
import { fileURLToPath } from "node:url";
import type * as pul from "@pulsing/core";

const SCRIPT = fileURLToPath(new URL("./worker.ts", import.meta.url));
const RUN = "Deno" in globalThis ? ["run", "-A", SCRIPT] : [SCRIPT];

/** One worker, which can be started again after it has ended. */
export class WorkerProcess {
  readonly name: string;
  readonly #system: pul.ActorSystem;
  readonly #args: readonly string[];
  #child: ChildProcess | undefined;
  /** What its actor says about itself, once it serves. */
  #metadata: Readonly<Record<string, string>> | undefined;

  constructor(name: string, system: pul.ActorSystem, args: readonly string[]) {
    this.name = name;
    this.#system = system;
    this.#args = [...RUN, name, `${system.addr}`, ...args];
  }

  /** What the page shows. */
  status(): Record<string, string> {
    const state = this.#metadata ? "ready" : this.#child ? "starting" : "down";
    return { ...this.#metadata, name: this.name, state };
  }

  /** Starts the process unless it runs, and waits until the router sees its actor. */
  async start(): Promise<void> {
    if (this.#child !== undefined) return;
    const child = spawn(process.execPath, this.#args, { stdio: ["pipe", "inherit", "inherit"] });
    this.#child = child;
    const ended = new AbortController();
    child.once("exit", () => {
      this.#child = this.#metadata = undefined;
      ended.abort(new Error(`Cannot start ${this.name}: its process ended`));
    });
    const events = this.#system.subscribe("services/models", { signal: ended.signal });
    for await (const { kind, instance: { metadata } } of events) {
      if (kind !== "up" || metadata.pid !== String(child.pid)) continue;
      this.#metadata = metadata;
      return;
    }
  }

  /** Ends the process as a crash would. */
  async kill(): Promise<void> {
    if (this.#child?.kill("SIGKILL")) await once(this.#child, "exit");
  }
}
