/**
 * A program in one file with an actor class of its own, as users write them; its word says how it
 * goes on. The rest of it runs in a worker too, unless it is guarded.
 */

// deno-lint-ignore-file no-console -- a command-line tool

import process from "node:process";
import * as pul from "../../mod.ts";

class EchoActor {
  echo(value: unknown): unknown {
    return value;
  }
  spin(): never {
    for (;;);
  }
  onStop(): void {
    if (word === "spins at exit") process.on("exit", () => this.spin());
  }
}
export const Echo: pul.RemoteClass<typeof EchoActor> = pul.remote(EchoActor, {
  name: "ScriptEcho",
  module: import.meta.url,
});

const word = process.env.WORKER_SCRIPT ?? ""; // arguments are not seen in a worker
if (word === "unguarded" || import.meta.main) await program();

async function program(): Promise<void> {
  // A worker that only waits for a core is not to be ended by force.
  const limits = word.startsWith("spins") ? { shutdownTimeoutMs: 500 } : {};
  const options = { addr: "127.0.0.1:0", workers: 1, limits };
  await pul.init(word === "forgets" ? { workers: 1 } : options);
  try {
    const echo = await Echo.spawn({ placement: "worker", name: "echo" });
    console.log(await echo.echo("hello"));
    if (word === "spins") void echo.spin().catch(() => {});
  } catch (error) {
    console.log(String(error));
  }
  if (word === "forgets") return;
  const startedAt = performance.now();
  await pul.shutdown();
  console.log(performance.now() - startedAt < 4_500 ? "down" : "late"); // the default is 5 s
}
