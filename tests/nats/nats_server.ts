/**
 * A real NATS server with JetStream, where one is installed.
 *
 * The variable `PULSING_TEST_NATS` names another program than the installed one.
 */

import { type ChildProcess, execFileSync, spawn } from "node:child_process";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import process from "node:process";
import { type TemporaryFolder, temporaryFolder } from "../tools/temporary_folder.ts";
import { freePort } from "../transports/loopback.ts";

const { PULSING_TEST_NATS } = process.env;

/** Debian keeps it where only root looks. */
const PLACES = ["nats-server", "/usr/sbin/nats-server"];

const MAX_LOG_LENGTH = 100_000;

const installed = PULSING_TEST_NATS || PLACES.find((place) => {
  try {
    return execFileSync(place, ["--version"]).length > 0;
  } catch {
    return false;
  }
});

/** Why there is none; `undefined` where one can be started. */
export const whyNoNats: string | undefined = installed === undefined
  ? "no nats-server is installed, apt-get install nats-server"
  : undefined;

/** A server of its own on a free port of the loopback. */
export class NatsProcess implements AsyncDisposable {
  readonly #program: string;
  readonly #folder: TemporaryFolder;
  readonly #options: readonly string[];
  #config = "";
  #child: ChildProcess | undefined;
  readonly #port: number;
  #log = "";

  constructor(program: string, folder: TemporaryFolder, options: readonly string[], port: number) {
    this.#program = program;
    this.#folder = folder;
    this.#options = options;
    this.#port = port;
  }

  /**
   * Starts one; its records end with it.
   *
   * @param options Its command line.
   * @param config The text of its configuration file.
   * @param port 0 for a free one.
   * @param program The path of a `nats-server`.
   */
  static async start(
    options: readonly string[] = ["-js"],
    config = "",
    port = 0,
    program: string = installed ?? "",
  ): Promise<NatsProcess> {
    port ||= await freePort();
    const server = new NatsProcess(program, await temporaryFolder(), options, port);
    try {
      await server.restart(config);
      return server;
    } catch (error) {
      await server[Symbol.asyncDispose]();
      throw error;
    }
  }

  /** `host:port`, the same after a restart. */
  get address(): string {
    return `127.0.0.1:${this.#port}`;
  }

  /** The folder with its streams. */
  get path(): string {
    return this.#folder.path;
  }

  /** The id of the process. */
  get pid(): number | undefined {
    return this.#child?.pid;
  }

  /** The end of what it has logged since its last start. */
  get log(): string {
    return this.#log;
  }

  /** Kills it if it runs, and starts it again with its records. */
  async restart(config: string = this.#config): Promise<void> {
    await this.signal("SIGKILL");
    const { path } = this.#folder;
    const file = join(path, "server.conf");
    await writeFile(file, `listen: "127.0.0.1:${this.#port}"\n${this.#config = config}\n`);
    const args = [...this.#options, "-c", file, "-sd", path];
    const child = this.#child = spawn(this.#program, args, { stdio: ["ignore", "ignore", "pipe"] });
    this.#log = "";
    await new Promise<void>((resolve, reject) => {
      child.stderr.on("data", (piece) => {
        this.#log = (this.#log + piece).slice(-MAX_LOG_LENGTH);
        if (this.#log.includes("Server is ready")) resolve();
      });
      child.once("error", reject);
      child.once("close", () => reject(new Error(`Cannot start nats-server: ${this.#log}`)));
    });
    // Clients keep waiting for a crashed server, so the test would only report a timeout.
    child.once("close", () => {
      const crash = /^(?:panic|fatal error): [^]{0,2000}/m.exec(this.#log)?.[0];
      // deno-lint-ignore no-console -- the runner shows what a failed test has printed
      if (crash !== undefined) console.error(`nats-server has crashed with ${crash}`);
    });
  }

  /** Signals it. After `SIGKILL` and `SIGINT` it returns when the process has ended. */
  async signal(name: "SIGKILL" | "SIGINT" | "SIGSTOP" | "SIGCONT"): Promise<void> {
    const child = this.#child;
    if (child?.pid === undefined || child.exitCode !== null || child.signalCode !== null) return;
    process.kill(child.pid, name); // not child.kill: on Deno its second signal is not sent
    if (name === "SIGSTOP" || name === "SIGCONT") return;
    await new Promise((resolve) => child.once("close", resolve));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.signal("SIGKILL");
    await this.#folder[Symbol.asyncDispose]();
  }
}
