/**
 * Starts programs on the runtime that the tests do not run on.
 */

import {
  ChildProcess,
  ownRuntime,
  type Runtime,
  type RuntimeCommand,
  runtimeCommand,
} from "../../lib/testing/processes/child_process.ts";

/** The runtime that the tests do not run on. */
export const otherRuntime: Runtime = ownRuntime === "deno" ? "bun" : "deno";

/** A child process that said it is ready. */
export interface ReadyChild extends AsyncDisposable {
  readonly pid: number;
  /** The first line it printed. */
  readonly line: string;
  /** Ends it at once, as a crash would. */
  kill(): void;
}

/**
 * Starts a script and waits for its first line.
 *
 * @param runtime A runtime, or the command that runs the script.
 * @param script The script.
 * @param args Its arguments.
 * @param env Its environment variables, in addition to those of this process.
 */
export async function startScript(
  runtime: Runtime | RuntimeCommand,
  script: URL,
  args: readonly string[] = [],
  env: Readonly<Record<string, string>> = {},
): Promise<ReadyChild> {
  const first = Promise.withResolvers<string>();
  const onLine = (line: string, stream: "stdout" | "stderr") => {
    if (stream === "stdout") first.resolve(line);
    // deno-lint-ignore no-console -- what went wrong in the script
    else console.error(line);
  };
  const command = typeof runtime === "string" ? await runtimeCommand(runtime) : runtime;
  const child = new ChildProcess({ command, script, args, env, onLine });
  void child.ended.then((how) =>
    first.reject(new Error(`Cannot read a line: the script ended ${how}`))
  );
  return {
    pid: child.pid,
    line: await first.promise,
    kill: () => child.signal("SIGKILL"),
    [Symbol.asyncDispose]: () => child[Symbol.asyncDispose](),
  };
}

/** Makes an `onLine` that collects what a script prints, without Deno's notice of a busy lock. */
export function collectInto(lines: string[]): (line: string) => void {
  return (line) => {
    if (!line.includes("waiting for file lock")) lines.push(line);
  };
}
