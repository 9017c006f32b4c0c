/**
 * Starts a node of a release, or of today, in a process of its own.
 *
 * A program is a module that gets the package from `package.ts`, so that every version can run it.
 * It exports a function `start`, which returns an object with the node in `system`. A test calls
 * the methods of that object:
 *
 * ```ts ignore
 * import type { start } from "./router_host.ts";
 *
 * const program = new URL("./router_host.ts", import.meta.url);
 * await using old = await startNode<typeof start>("0.2.0", program, []);
 * await using system = await pul.actorSystem({ addr: "127.0.0.1:0", seeds: [old.addr] });
 * await old.host.serve();
 * ```
 *
 * `router_test.ts` is a short example. It repeats a test for `releasesSince("0.2.0")`, which is
 * only the newest release in the short form. A test that needs a node without some feature names
 * its release instead.
 *
 * @module
 */

import { ownRuntime } from "../../../lib/testing/processes/child_process.ts";
import type { ActorSystem } from "../../../mod.ts";
import { startScript } from "../../tools/other_runtime.ts";
import { startSystem } from "./package.ts";
import { type Release, startWithRelease } from "./release.ts";

const SCRIPT = new URL("./program_script.ts", import.meta.url);

/** A release, or the sources of this checkout. */
export type Version = Release | "today";

/** The methods of an object in another process. They run one at a time, and values are copied. */
export type Remote<Host> = {
  [Name in keyof Host]: Host[Name] extends (...args: infer Args) => infer Result
    ? (...args: Args) => Promise<Awaited<Result>>
    : never;
};

/** A node in another process. Disposing it kills the process, as a crash would. */
export interface NodeProcess<Host> extends AsyncDisposable {
  /** The address of the node, for `seeds`. */
  readonly addr: string;
  /** What the program's `start` has returned. */
  readonly host: Remote<Host>;
}

type Start = (...args: never[]) => Promise<{ readonly system: ActorSystem }>;

/**
 * Runs a program with a version of the package: a release on Deno, today's on this runtime.
 *
 * @param args The arguments of the program's `start`. They are passed as JSON.
 */
export async function startNode<S extends Start>(
  version: Version,
  program: URL,
  ...args: Parameters<S>
): Promise<NodeProcess<Awaited<ReturnType<S>>>> {
  await using opening = new AsyncDisposableStack();
  const words = [program.href, JSON.stringify(args)];
  const child = opening.use(
    version === "today"
      ? await startScript(ownRuntime, SCRIPT, words)
      : await startWithRelease(SCRIPT, words, version),
  );
  const [controlAddr = "", addr = ""] = child.line.split(" ");
  const control = opening.use(await startSystem({ seeds: [controlAddr] }));
  const ref = await control.resolve("host", { timeoutMs: 60_000 });
  const get = (_: unknown, method: string) => (...args: unknown[]) => ref.ask([method, args]);
  const opened = opening.move();
  return {
    addr,
    host: new Proxy({}, { get }) as Remote<Awaited<ReturnType<S>>>,
    [Symbol.asyncDispose]: () => opened.disposeAsync(),
  };
}
