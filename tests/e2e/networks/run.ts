/**
 * Runs nodes in network namespaces: the examples of docs/networks.md, firewalls, cuts and proxies.
 *
 * @module
 */

// deno-lint-ignore-file no-console -- a command-line tool

import process from "node:process";
import type { Runtime } from "../../../lib/testing/processes/child_process.ts";
import { readArguments, runTool, UsageError } from "../../tools/command_line.ts";
import { ADDRESS_CHECKS } from "./address_checks.ts";
import { type Check, Lab } from "./lab.ts";
import { LINK_CHECKS } from "./link_checks.ts";
import { PROXY_CHECKS } from "./proxy_checks.ts";

const HELP = `Runs nodes in network namespaces, once on Deno and once on Bun.
Needs root, iproute2, nftables, nginx, caddy and openssl; prints SKIP for what it cannot run.

  --short       only the examples of docs/networks.md, once, with both runtimes in one cluster
  --only TEXT   only the checks whose name contains the text`;

const CHECKS: readonly Check[] = [...ADDRESS_CHECKS, ...LINK_CHECKS, ...PROXY_CHECKS];
const ALL_NEED = [
  "ip link add br0 type bridge",
  "ip link add type veth",
  "mount --bind hosts /etc/hosts",
];
const AT_ONCE = 2;
const TIMEOUT_MS = 120_000;

type Outcome = readonly [result: "ok" | "FAILED" | "SKIP", text: string];

const labs = new Set<Lab>();
let isInterrupted = false;

async function main(args: readonly string[]): Promise<number> {
  const flag = { type: "boolean" } as const;
  const { short, help, only = "" } = readArguments(args, {
    short: flag,
    help: flag,
    only: { type: "string" },
  });
  if (help) return console.log(HELP), 0;
  const mixes: Runtime[][] = short ? [["deno", "bun"]] : [["deno"], ["bun"]];
  const waiting = CHECKS.filter(({ name, isLong }) => name.includes(only) && !(short && isLong))
    .flatMap((check) => mixes.map((runtimes) => ({ check, runtimes })));
  if (waiting.length === 0) throw new UsageError(`No check has "${only}" in its name`);
  const counts = { ok: 0, FAILED: 0, SKIP: 0 };
  const work = async () => {
    for (let next; !isInterrupted && (next = waiting.shift());) {
      const [result, text] = await run(next.check, next.runtimes, short ? "short" : "full");
      counts[result]++;
      console.log(`${result.padEnd(6)} ${next.check.name} (${next.runtimes.join(", ")}): ${text}`);
    }
  };
  await Promise.all(Array.from({ length: AT_ONCE }, work));
  console.log(`networks: ${counts.ok} ok, ${counts.FAILED} failed, ${counts.SKIP} skipped`);
  return counts.FAILED > 0 || isInterrupted ? 1 : 0;
}

async function run(check: Check, runtimes: Runtime[], form: "short" | "full"): Promise<Outcome> {
  await using lab = new Lab(runtimes);
  labs.add(lab);
  try {
    await lab.sh("trial", ...ALL_NEED, ...check.needs ?? []);
  } catch (error) {
    const { stderr } = error as { stderr?: string }; // absent if `ip` itself is missing
    return ["SKIP", `cannot run here: ${(stderr || String(error)).split("\n")[0]}`];
  }
  const timer = setTimeout(() => lab[Symbol.asyncDispose](), TIMEOUT_MS);
  try {
    return ["ok", await check.run(lab, form)];
  } catch (error) {
    return ["FAILED", `${error instanceof Error ? error.stack : error}\n${lab.errors}`];
  } finally {
    clearTimeout(timer);
  }
}

/** Namespaces outlive the process, so a signal has to close the labs first. */
function interrupt(): void {
  isInterrupted = true;
  for (const lab of labs) void lab[Symbol.asyncDispose]();
}

process.once("SIGINT", interrupt).once("SIGTERM", interrupt);
await runTool(main);
