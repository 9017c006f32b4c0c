/** Machines in network namespaces. None of them has a route to the real machine or its network. */

import { type ChildProcessWithoutNullStreams, execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { homedir, tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { type Runtime, runtimeCommand } from "../../../lib/testing/processes/child_process.ts";
import type { InitOptions } from "../../../mod.ts";
import { LabNode } from "./lab_node.ts";

const SCRIPT = fileURLToPath(new URL("./node_script.ts", import.meta.url));

/** Programs get no other variables: those of this process may name proxies or seeds. */
const ENVIRONMENT = { PATH: `${process.env.PATH}:/usr/sbin:/sbin`, HOME: homedir(), NO_COLOR: "1" };

/**
 * Reads names of namespaces, and removes them and their processes when its input ends. Namespaces
 * outlive this process, and Ctrl+C ends `deno test` without running any cleanup.
 */
const CLEANER = `for name in $(cat); do
  ip netns pids "$name" | xargs -r kill -9
  ip netns delete "$name"
done`;

let labs = 0;

/** One check, in a lab of its own. */
export interface Check {
  readonly name: string;
  /** Commands that must succeed in a namespace, or the check is skipped. */
  readonly needs?: readonly string[];
  /** Whether the short form leaves it out. */
  readonly isLong?: boolean;
  /** Fails by throwing; returns what it has measured. */
  run(lab: Lab, form: "short" | "full"): Promise<string>;
}

/** Owns namespaces, the processes in them, and the folder in which those run. */
export class Lab implements AsyncDisposable {
  /** The end of what the processes have written to their standard error. */
  errors = "";
  readonly #folder = mkdtempSync(join(tmpdir(), "pulsing-networks-"));
  readonly #prefix = `pulsing-${process.pid}-${labs++}-`;
  readonly #runtimes: readonly Runtime[];
  readonly #machines = new Set<string>();
  readonly #processes = new Map<ChildProcessWithoutNullStreams, Promise<unknown>>();
  readonly #cleaner = spawn("sh", ["-c", CLEANER], {
    env: ENVIRONMENT,
    detached: true,
    stdio: ["pipe", "ignore", "ignore"],
  });
  #nodes = 0;
  #disposal: Promise<void> | undefined = undefined;

  /** @param runtimes The nodes run on these in turn. */
  constructor(runtimes: readonly Runtime[]) {
    this.#runtimes = runtimes;
    this.write("hosts", "");
  }

  /** Writes a file into the folder. The file `hosts` is `/etc/hosts` of all processes. */
  write(name: string, text: string): void {
    writeFileSync(join(this.#folder, name), text);
  }

  /** Connects machines by a switch. Each gets an interface of that name with its addresses. */
  async connect(name: string, machines: Readonly<Record<string, string>>): Promise<void> {
    await this.sh(name, "ip link add br0 up type bridge");
    for (const [machine, addresses] of Object.entries(machines)) {
      const assign = addresses.split(" ").map((address) =>
        `ip address add dev ${name} ${address}${address.includes(":") ? "/64 nodad" : "/24"}`
      );
      await this.sh(
        machine,
        `ip link add ${name} type veth peer name to-${machine} netns ${this.#prefix}${name}`,
        `ip -n ${this.#prefix}${name} link set to-${machine} master br0 up`,
        `ip link set ${name} up`,
        ...assign,
      );
    }
  }

  /** Runs shell lines on a machine, which is made at its first use; returns their output. */
  async sh(machine: string, ...lines: readonly string[]): Promise<string> {
    this.#checkOpen();
    const namespace = this.#prefix + machine;
    if (!this.#machines.has(namespace)) {
      this.#machines.add(namespace);
      this.#cleaner.stdin.write(`${namespace}\n`);
      await this.#ip("netns", "add", namespace);
      await this.#ip("-n", namespace, "link", "set", "lo", "up");
    }
    return await this.#ip("netns", "exec", namespace, "sh", "-ec", lines.join("\n"));
  }

  /** Starts a shell script that ends with `exec`. */
  spawn(machine: string, script: string, ...args: string[]): ChildProcessWithoutNullStreams {
    this.#checkOpen();
    // The mount is private: `ip netns exec` gives each process a mount namespace.
    const shell = ["sh", "-ec", `mount --bind hosts /etc/hosts\n${script}`, "sh", ...args];
    const options = { cwd: this.#folder, env: ENVIRONMENT };
    const child = spawn("ip", ["netns", "exec", this.#prefix + machine, ...shell], options);
    child.stderr.on("data", (text) => this.errors = (this.errors + text).slice(-2_000));
    this.#processes.set(child, new Promise((resolve) => child.once("close", resolve)));
    return child;
  }

  /** Starts a node after shell lines that set its variables. Later nodes have larger ids. */
  async node(machine: string, settings: string, options: InitOptions = {}): Promise<LabNode> {
    const index = this.#nodes++;
    const { command, args } = await runtimeCommand(this.#runtimes[index % this.#runtimes.length]!);
    const lines = `export PULSING_PASSPHRASE=false\n${settings}\nexec "$@"`; // a closed network
    const child = this.spawn(machine, lines, command, ...args, SCRIPT);
    const node = new LabNode(machine, child);
    await node.do("start", machine, options, index);
    return node;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#disposal ??= this.#dispose();
  }

  async #dispose(): Promise<void> {
    for (const child of this.#processes.keys()) child.kill("SIGKILL");
    await Promise.all(this.#processes.values());
    this.#cleaner.stdin.end();
    await once(this.#cleaner, "close");
    rmSync(this.#folder, { recursive: true });
  }

  #checkOpen(): void {
    if (this.#disposal !== undefined) throw new Error("Cannot use the lab: it was closed");
  }

  async #ip(...args: string[]): Promise<string> {
    return (await promisify(execFile)("ip", args, { cwd: this.#folder, env: ENVIRONMENT })).stdout;
  }
}
