/** A process of one of the examples in `examples/frameworks/`, which can be killed and restarted. */

import {
  ChildProcess,
  type RuntimeCommand,
  runtimeCommand,
} from "../../../lib/testing/processes/child_process.ts";
import { temporaryFolder } from "../../tools/temporary_folder.ts";
import { freePort } from "../../transports/loopback.ts";

export const EXAMPLE: URL = new URL("../../../examples/frameworks/", import.meta.url);

export type Example = "openai_agents" | "langgraph" | "mcp";

/** The SDKs trace nothing, whatever the environment of the tests says. */
export const NO_TRACING: Readonly<Record<string, string>> = {
  OPENAI_AGENTS_DISABLE_TRACING: "1",
  OPENAI_API_KEY: "none",
  LANGSMITH_TRACING: "false",
  LANGSMITH_TRACING_V2: "false",
  LANGCHAIN_TRACING: "false",
  LANGCHAIN_TRACING_V2: "false",
};

/** The command of a runtime. Deno's may reach only the loopback. */
export async function commandOf(runtime: "deno" | "bun"): Promise<RuntimeCommand> {
  const found = await runtimeCommand(runtime);
  if (runtime === "bun") return found;
  return { ...found, args: ["run", "--quiet", "-RWES", "--allow-net=127.0.0.1"] };
}

export interface ExampleNode {
  readonly addr: string;
  /** All that its processes have printed. */
  readonly lines: readonly string[];
  /** Ends the process with `kill -9`. */
  kill(): Promise<void>;
  /** Starts a process with the same port and storage. */
  start(): Promise<void>;
}

/** Starts an example with an empty SQLite storage. The stack ends it. */
export async function startExample(
  stack: AsyncDisposableStack,
  runtime: "deno" | "bun",
  example: Example,
  args: readonly string[] = [],
): Promise<ExampleNode> {
  const folder = stack.use(await temporaryFolder());
  const port = await freePort();
  const lines: string[] = [];
  let child: ChildProcess | undefined;

  async function start(): Promise<void> {
    const ready = Promise.withResolvers<void>();
    child = new ChildProcess({
      command: await commandOf(runtime),
      script: new URL(`${example}/main.ts`, EXAMPLE),
      args: ["--port", String(port), ...args],
      env: { ...NO_TRACING, PULSING_STORAGE: `sqlite:${folder.path}` },
      onLine: (line) => line.startsWith("Listening on ") ? ready.resolve() : lines.push(line),
    });
    void child.ended.then((how) => ready.reject(new Error([`Ended ${how}`, ...lines].join("\n"))));
    await ready.promise;
  }

  async function kill(): Promise<void> {
    await child?.[Symbol.asyncDispose]();
  }

  stack.defer(kill);
  await start();
  return { addr: `127.0.0.1:${port}`, lines, kill, start };
}
