#!/usr/bin/env node
/**
 * The command line: inspects and calls any running cluster, and hosts the actors of your modules.
 *
 * ```sh
 * deno run -A jsr:@pulsing/core/cli run counter.ts
 * deno run -A jsr:@pulsing/core/cli call counter add 5
 * deno run -A jsr:@pulsing/core/cli top --seed 10.0.0.1:7700
 * deno run -A jsr:@pulsing/core/cli --help
 * ```
 *
 * On Bun and Node, run `node_modules/@pulsing/core/lib/cli/mod.js`.
 *
 * @module
 */

import { runCommandLine } from "./command_line.ts";
import { isMainScript, runAsProcess } from "./machine/process_terminal.ts";

/**
 * Runs the command that the arguments of this process name, then ends the process with its code.
 *
 * @example A script that is the command, however the package was installed
 * ```ts ignore
 * import { main } from "@pulsing/core/cli";
 *
 * await main();
 * ```
 */
export function main(): Promise<never> {
  return runAsProcess(runCommandLine);
}

if (import.meta.main ?? isMainScript(import.meta.url)) await main();
