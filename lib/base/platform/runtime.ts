/**
 * Asks the JavaScript runtime (Deno, Bun or Node) about this process: its version, its
 * permissions, and its use of descriptors, memory and CPU time. With the answers, errors can name
 * their real cause.
 */

import { PulsingRuntimeError } from "../errors.ts";
import { propertiesOf } from "../properties.ts";
import { isBefore } from "../version.ts";

/** The first versions on which every part works, by the name in `navigator.userAgent`. */
const OLDEST: Readonly<Record<string, string>> = { "Deno": "2.9", "Bun": "1.4", "Node.js": "26" };

/**
 * The versions on which `.ci/run --full` runs the tests, as in `navigator.userAgent` without the
 * patch number.
 */
export const TESTED_RUNTIMES: readonly string[] = [
  "Deno/2.9",
  "Bun/1.4",
  "Bun/1.5",
  "Node.js/26",
];

/**
 * How many descriptors {@link isOutOfFiles} tries to open. This is more than a failed operation
 * releases: a bucket in SQLite has five.
 */
const SPARE_DESCRIPTORS = 8;

/** The problem and the advice to report when {@link isOutOfFiles} is true. */
export const OUT_OF_FILES = 'the process has too many open files, raise its limit ("ulimit -n")';

/** A permission that Deno grants with a flag. */
export type Permission =
  | { readonly name: "env"; readonly variable?: string }
  | { readonly name: "net"; readonly host: string }
  | { readonly name: "read" | "write"; readonly path: string }
  | { readonly name: "run"; readonly command?: string }
  | { readonly name: "sys"; readonly kind: string };

/** The parts of `Deno` that describe the process. */
interface DenoGlobal {
  readonly pid: number;
  cwd(): string;
  readonly stderr?: { isTerminal?(): boolean };
  cpuUsage?(): { readonly user: number; readonly system: number };
}

type Permissions = Record<"querySync" | "requestSync", (wanted: Permission) => { state: string }>;

/** Memory and CPU time of the process. */
export interface ProcessUsage {
  /** Name and version. */
  readonly runtime: string;
  readonly residentBytes: number;
  readonly cpuMs: number;
}

/**
 * The working directory, or `"."` if it was deleted, which a program without files need not mind.
 */
export function workingDirectory(): string {
  // The first use of `process` on Deno would load a module.
  const global = globalThis as { readonly Deno?: DenoGlobal; readonly process: { cwd(): string } };
  try {
    return (global.Deno ?? global.process).cwd();
  } catch {
    return ".";
  }
}

/** Whether the process has a permission. Deno does not prompt, which would stop the whole node. */
export function isGranted(permission: Permission): boolean {
  return isAllowed("querySync", permission);
}

/** Whether the process has a permission, after Deno has asked for it at a terminal. */
export function askFor(permission: Permission): boolean {
  // Deno keeps each request, even for what is granted, in a list that every later check searches.
  return isGranted(permission) || isAllowed("requestSync", permission);
}

function isAllowed(how: keyof Permissions, permission: Permission): boolean {
  const { Deno: deno } = globalThis as { readonly Deno?: { readonly permissions: Permissions } };
  try {
    return deno === undefined || deno.permissions[how](permission).state === "granted";
  } catch {
    return true; // Deno cannot parse the host or the path, and says so when it is used
  }
}

/**
 * Checks a permission that the caller cannot do without.
 *
 * At a terminal, Deno asks for files and the network, as it would at their use. It never asks for
 * a variable.
 *
 * @throws {Error} The permission is missing. The message is meant to follow "Cannot …: ".
 */
export function checkPermission(permission: Permission): void {
  if (permission.name === "env" ? isGranted(permission) : askFor(permission)) return;
  const { name, ...target } = permission;
  const access = `${name} access to "${Object.values(target)}"`;
  throw new Error(`Deno allows no ${access}, run again with --allow-${name}`);
}

/**
 * The error for a part that does not work here; `undefined` if the runtime is new enough.
 *
 * @param action Completes "Cannot …".
 */
export function oldRuntimeError(
  action: string,
  userAgent: string = ownUserAgent(),
): PulsingRuntimeError | undefined {
  const [name = "", version = ""] = userAgent.split("/");
  const oldest = OLDEST[name];
  if (oldest === undefined || !isBefore(version, oldest)) return undefined;
  return new PulsingRuntimeError(
    `Cannot ${action}: it needs ${name} ${oldest} or later, and this is ${name} ${version}`,
    { kind: "unsupported" },
  );
}

/**
 * Refuses a runtime that is too old, so that no other part needs to work on one.
 *
 * @throws {PulsingRuntimeError} kind `"unsupported"`, with the version that is needed.
 */
export function checkRuntime(): void {
  const error = oldRuntimeError("start a system");
  if (error !== undefined) throw error;
}

/**
 * Whether the tests have run on this version, so that code may rely on what it does not document.
 */
export function isTestedRuntime(userAgent: string = ownUserAgent()): boolean {
  return TESTED_RUNTIMES.some((tested) => `${userAgent}.`.startsWith(`${tested}.`));
}

/** Node 20 has no `navigator`. */
function ownUserAgent(): string {
  return globalThis.navigator?.userAgent ?? `Node.js/${globalThis.process.versions.node}`;
}

/**
 * Whether no descriptor is left for another file or socket, after something has failed.
 *
 * It also tries to open some, because errors hide this cause: Bun reports a refused connection,
 * resolvers an unknown host, and SQLite a file that it is "unable to open".
 */
export function isOutOfFiles(thrown: unknown, folder: string = "."): boolean {
  const saysSo = (error: unknown) => /\bE[MN]FILE\b|too many open files/i.test(String(error));
  if (saysSo(thrown) || !isGranted({ name: "read", path: folder })) return saysSo(thrown);
  return saysSo(whyNotOpened(folder, SPARE_DESCRIPTORS));
}

/**
 * Takes a number of descriptors for a moment. Returns the error if that fails, else `undefined`.
 *
 * @param path What is opened. Closing it drops the locks that the process has on it.
 */
export function whyNotOpened(path: string, count: number): unknown {
  const { openSync, closeSync } = globalThis.process.getBuiltinModule("node:fs");
  const opened: number[] = [];
  try {
    while (opened.length < count) opened.push(openSync(path, "r"));
    return undefined;
  } catch (error) {
    return error;
  } finally {
    for (const descriptor of opened) closeSync(descriptor);
  }
}

/**
 * How many descriptors the process may have; `undefined` if it cannot tell. Only Linux says so, and
 * Deno needs `--allow-all` for that.
 */
export function openFileLimit(): number | undefined {
  return ownFigure("limits", "Max open files");
}

/**
 * How many bytes of memory the process may have; a huge number or `Infinity` if it has no limit, or
 * cannot tell. Deno and Bun report the limit of a container, but not that of `ulimit -d`.
 */
export function memoryLimit(): number {
  const mayAsk = isGranted({ name: "sys", kind: "systemMemoryInfo" });
  const reported = mayAsk ? globalThis.process.constrainedMemory() : 0;
  const dataBytes = ownFigure("limits", "Max data size");
  if (dataBytes === undefined) return reported || Infinity;
  // `ulimit -d` also counts what is mapped and never filled, such as V8's 512 MiB for code.
  const unfilledKib = (ownFigure("status", "VmData:") ?? 0) -
    (ownFigure("status", "RssAnon:") ?? 0);
  return Math.min(reported || Infinity, dataBytes - 1_024 * unfilledKib);
}

/** The number that follows a label in a file of `/proc/self`. */
function ownFigure(file: string, label: string): number | undefined {
  const { readFileSync } = globalThis.process.getBuiltinModule("node:fs");
  const text = fromProc(`self/${file}`, (path) => readFileSync(path, "utf8")) ?? "";
  return Number(new RegExp(`^${label}\\s+(\\d+)`, "m").exec(text)?.[1]) || undefined;
}

let mayReadProc: boolean | undefined;

/** Reads an entry of Linux's `/proc`; `undefined` if that is not possible. */
export function fromProc<R>(name: string, read: (path: string) => R): R | undefined {
  mayReadProc ??= globalThis.process.platform === "linux" &&
    isGranted({ name: "read", path: "/proc" });
  try {
    return mayReadProc ? read(`/proc/${name}`) : undefined;
  } catch {
    return undefined; // not mounted, not allowed, or closed meanwhile
  }
}

/** The message of an error of the operating system, with advice if no descriptor is left. */
export function reasonOf(error: Error): string {
  return isOutOfFiles(error) ? `${error.message}; ${OUT_OF_FILES}` : error.message;
}

/** The program of this operating system that shows which process has a file open. */
export function openFileFinder(): string {
  return globalThis.process.platform === "win32" ? "resmon" : "fuser";
}

/** Whether the standard error stream goes to a terminal. */
export function isErrorStreamTerminal(): boolean {
  // On Deno, just reading `process` loads its code, which takes many milliseconds.
  return (denoGlobal()?.stderr?.isTerminal?.() ?? globalThis.process?.stderr?.isTTY) === true;
}

/** Writes a line past `console`, whose output Deno's telemetry and other tools export. */
export function printUnlogged(line: string): void {
  globalThis.process.stderr.write(`${line}\n`);
}

/** The CPU time of all threads of the process so far. It needs no permission. */
export function cpuTimeMs(): number {
  // As above, Deno's own function avoids loading `process`.
  const { user, system } = denoGlobal()?.cpuUsage?.() ?? globalThis.process.cpuUsage();
  return (user + system) / 1_000;
}

/** Whether this is the main thread of process 1, which is what a container starts. */
export function isFirstProcess(): boolean {
  return (denoGlobal() ?? globalThis.process)?.pid === 1 && isMainThread();
}

/** Whether this is the thread that gets the signals of a process; `false` without a `process`. */
export function isMainThread(): boolean {
  // Deno and Bun can tell without "node:worker_threads", which takes milliseconds to load.
  if ("Deno" in globalThis) return "Window" in globalThis;
  const { Bun: bun } = globalThis as { readonly Bun?: { readonly isMainThread: boolean } };
  if (bun !== undefined) return bun.isMainThread;
  return globalThis.process?.getBuiltinModule?.("node:worker_threads")?.isMainThread === true;
}

/** Deno's undocumented core; `undefined` on other runtimes. Check each member before using it. */
export function denoCore(): unknown {
  const deno = propertiesOf(denoGlobal());
  return typeof deno["internal"] === "symbol"
    ? propertiesOf(deno[deno["internal"]])["core"]
    : undefined;
}

function denoGlobal(): DenoGlobal | undefined {
  return (globalThis as { readonly Deno?: DenoGlobal }).Deno; // other runtimes do not declare it
}

/** Runs a callback when the process ends by itself or by `exit`, until the result is disposed. */
export function atExit(callback: () => void): Disposable {
  const { process } = globalThis;
  process.once("exit", callback);
  return {
    [Symbol.dispose]() {
      process.off("exit", callback);
    },
  };
}

/** Reads the usage of all threads together. */
export function processUsage(): ProcessUsage {
  const { process } = globalThis;
  const name = ["deno", "bun"].find((name) => name in process.versions) ?? "node";
  return {
    runtime: `${name} ${process.versions[name]}`,
    residentBytes: process.memoryUsage.rss(),
    cpuMs: cpuTimeMs(),
  };
}
