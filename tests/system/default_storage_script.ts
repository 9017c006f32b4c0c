/** Uses the default storage, in the directory in which the test starts it. */

// deno-lint-ignore-file no-console -- the test reads it

import process from "node:process";
import * as pul from "../../mod.ts";
import { backendOfQueue, Tally } from "./storage_program.ts";

const system = await pul.actorSystem();
if (process.argv[2] === "work") {
  await system.queue.work("mails", () => {});
  process.once("beforeExit", () => console.log("ends"));
  setTimeout(() => console.log("waits"), 500).unref();
} else if (process.argv[2] === "refused") {
  const refusal = await system.queue.write("mails").catch(({ kind }) => kind);
  await (await system.queue.write("volatile", { backend: "memory" })).put({ id: 1 });
  const reader = await system.queue.read("volatile", { group: "workers" });
  console.log(refusal, (await reader.take({ wait: true, timeoutMs: 20_000 })).length);
  await system.shutdown();
} else {
  const count = await pul.entity(Tally, { name: "Tally" }).at("a", { system }).add();
  console.log(count, await backendOfQueue(system, "mails"));
  await system.shutdown();
}
