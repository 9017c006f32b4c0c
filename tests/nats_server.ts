/** A real NATS server with JetStream, where one is installed. */

import { type ChildProcess, execFileSync, spawn } from "node:child_process";
import process from "node:process";
import { type TemporaryFolder, temporaryFolder } from "./temporary_folder.ts";

/** Debian keeps it where only root looks. */
const PLACES = ["nats-server", "/usr/sbin/nats-server"];

const READY = /Listening for client connections on 127\.0\.0\.1:(\d+)[^]*Server is ready/;

const program = PLACES.find((place) => {
  try {
    return execFileSync(place, ["--version"]).length > 0;
  } catch {
    return false;
  }
});

/** Why there is none; `undefined` where one can be started. */
export const whyNoNats: string | undefined = program === undefined
  ? "no nats-server is installed, apt-get install nats-server"
  : undefined;

/** A server of its own on a free port of the loopback. */
export class NatsProcess implements AsyncDisposable {
  readonly #folder: TemporaryFolder;
  readonly #options: readonly string[];
  #child: ChildProcess | undefined;
  #port = -1;

  constructor(folder: TemporaryFolder, options: readonly string[]) {
    this.#folder = folder;
    this.#options = options;
  }

  /** Starts one; its records end with it. */
  static async start(options: readonly string[] = ["-js"]): Promise<NatsProcess> {
    const server = new NatsProcess(await temporaryFolder(), options);
    await server.restart();
    return server;
  }

  /** `host:port`, the same after a restart. */
  get address(): string {
    return `127.0.0.1:${this.#port}`;
  }

  /** The id of the process. */
  get pid(): number | undefined {
    return this.#child?.pid;
  }

  /** Starts it again with its records. */
  async restart(): Promise<void> {
    const { path } = this.#folder;
    const args = [...this.#options, "-sd", path, "-a", "127.0.0.1", "-p", `${this.#port}`];
    const child = this.#child = spawn(program ?? "", args, { stdio: ["ignore", "ignore", "pipe"] });
    this.#port = await new Promise((resolve, reject) => {
      let text = "";
      child.stderr.on("data", (piece) => {
        const match = READY.exec(text += piece);
        if (match !== null) resolve(Number(match[1]));
      });
      child.once("close", () => reject(new Error(`Cannot start nats-server: ${text}`)));
    });
  }

  /** Signals it; on a kill it returns when the process has ended. */
  async signal(name: "SIGKILL" | "SIGSTOP" | "SIGCONT"): Promise<void> {
    const child = this.#child;
    if (child?.pid === undefined || child.exitCode !== null || child.signalCode !== null) return;
    const ended = new Promise((resolve) => child.once("close", resolve));
    process.kill(child.pid, name); // not child.kill: on Deno its second signal is not sent
    if (name === "SIGKILL") await ended;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.signal("SIGKILL");
    await this.#folder[Symbol.asyncDispose]();
  }
}
