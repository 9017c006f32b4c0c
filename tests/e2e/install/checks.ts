/**
 * The checks of an installed package, each printed as one line.
 *
 * @module
 */

// deno-lint-ignore-file no-console -- for a command-line tool

import { spawn } from "node:child_process";
import { once } from "node:events";
import process from "node:process";
import { whyNoNats } from "../../nats/nats_server.ts";
import { whyNoPostgres } from "../../postgres/server.ts";
import type { Command, Project } from "./project.ts";

/** How a check has ended. */
type Verdict = "OK" | "FAIL" | "SKIP";

/** Runs, prints and counts checks. */
export class Checks {
  readonly counts: Record<Verdict, number> = { OK: 0, FAIL: 0, SKIP: 0 };
  /** The failed checks, each with its way. */
  readonly failures: string[] = [];
  #way = "";
  #parts: readonly string[] = [];

  /** Begins a way of installing, in which these parts of the probe are to work. */
  begin(way: string, parts: readonly string[]): void {
    console.log(`== ${way}`);
    this.#way = way;
    this.#parts = parts;
  }

  note(verdict: Verdict, text: string): void {
    this.counts[verdict]++;
    if (verdict === "FAIL") this.failures.push(`${this.#way}: ${text}`);
    console.log(`${verdict.padEnd(6)}${text}`);
  }

  /** Runs the probe. A part that it does not report as working has failed. */
  async probe(project: Project, command: Command, except: readonly string[] = []): Promise<void> {
    const wanted = this.#parts.filter((part) => !except.includes(part));
    let parts = wanted;
    for (const [backend, whyNot] of Object.entries({ nats: whyNoNats, postgres: whyNoPostgres })) {
      if (whyNot === undefined || !parts.some((part) => part.endsWith(backend))) continue;
      parts = parts.filter((part) => !part.endsWith(backend));
      this.note("SKIP", `parts on ${backend}: ${whyNot}`);
    }
    const { isOk, stdout, stderr } = await project.attempt(...command, ...parts);
    const lines = stdout.split("\n");
    for (const part of parts) this.note(lines.includes(`OK    ${part}`) ? "OK" : "FAIL", part);
    const others = lines.filter((line) => !line.startsWith("OK ")).join("\n");
    if (!isOk) this.note("FAIL", `the probe ends with an error\n${others}${stderr}`);
  }

  /** Hosts a module with the command line, watched, and calls its actor with the command line. */
  async commandLine(project: Project, pulsing: Command, specifier: string): Promise<void> {
    project.write({
      "hosted/greeter.mjs": `import { remote } from "${specifier}";
        export const Greeter = remote(class Greeter { greet(name) { return "hello " + name; } });`,
    });
    const [program, ...args] = [
      ...pulsing,
      "run",
      "hosted/greeter.mjs",
      "-w",
      "--addr=127.0.0.1:0",
    ];
    const options = {
      cwd: project.path,
      env: { ...process.env, ...project.env },
      timeout: 120_000,
    };
    const node = spawn(program, args, { ...options, stdio: ["ignore", "pipe", "inherit"] });
    const ended = once(node, "close");
    const [line] = await Promise.race([once(node.stdout, "data"), ended]);
    const seed = `--seed=${/"addr":"(.*?)"/.exec(`${line}`)?.[1] ?? ""}`;
    const { stdout, stderr } = await project.attempt(
      ...pulsing,
      "call",
      "greeter",
      "greet",
      "you",
      seed,
      "--timeout=1m",
    );
    if (node.exitCode === null) process.kill(node.pid!); // on Deno, `node.kill` hides the exit code
    const isOk = (await ended)[0] === 0 && stdout === '"hello you"\n';
    this.note(isOk ? "OK" : "FAIL", isOk ? "command line" : `command line\n${stdout}${stderr}`);
  }

  /** Checks that a command ends with 0. */
  async succeeds(what: string, project: Project, command: Command): Promise<void> {
    const { isOk, stdout, stderr } = await project.attempt(...command);
    this.note(isOk ? "OK" : "FAIL", isOk ? what : `${what}\n${stdout}${stderr}`);
  }

  /** Checks that a command fails, and tells the user what to do. */
  async advises(advice: string, project: Project, command: Command): Promise<void> {
    const { isOk, stdout, stderr } = await project.attempt(...command);
    if (!isOk && (stdout + stderr).includes(advice)) this.note("OK", `the error says: ${advice}`);
    else this.note("FAIL", `no error says: ${advice}\n${stdout}${stderr}`);
  }
}
