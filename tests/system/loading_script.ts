/**
 * Uses one part of the package after the other, and lists the modules that are loaded after each.
 *
 * Its argument names a file for the result, which is too long for a line. The result is JSON: the
 * URLs of the modules, by the name of the part.
 */

// deno-lint-ignore-file no-console -- the test reads this

import { writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import process from "node:process";
import { pathToFileURL } from "node:url";
import * as pul from "../../mod.ts";

const loaded = "bun" in process.versions ? cachedModules : await watchScripts();
const after: Record<string, readonly string[]> = {};

class Counter {
  state = { count: 0 };
  add(): number {
    return ++this.state.count;
  }
}

{
  await using system = await pul.actorSystem();
  await (await system.spawnClass(Counter)).add();
  after.actor = loaded();
}
{
  const options = { addr: "127.0.0.1:0", logger: pul.silentLogger };
  await using one = await pul.actorSystem(options);
  await using two = await pul.actorSystem({
    ...options,
    seeds: [`${one.addr}`],
  });
  await one.spawnClass(Counter, { name: "counter" });
  await (await two.resolve("counter", { timeoutMs: 60_000 })).asType(Counter).add();
  after.cluster = loaded();
}
await pul.init({ storage: "memory", logger: pul.silentLogger });
await (await pul.topic.write("news")).publish(1);
await (await pul.queue.write("jobs")).put({ id: 1 });
after.queue = loaded();
await pul.entity(Counter, { name: "Counter", backend: "memory" }).at("ann").add();
after.entity = loaded();
await pul.shutdown();
writeFileSync(process.argv[2]!, JSON.stringify(after));
console.log("done");

/** Bun lists ES modules there too. */
function cachedModules(): readonly string[] {
  return Object.keys(createRequire(import.meta.url).cache).map((path) => pathToFileURL(path).href);
}

async function watchScripts(): Promise<() => readonly string[]> {
  const session = new (await import("node:inspector")).Session();
  const urls: string[] = [];
  session.connect();
  session.on("Debugger.scriptParsed", ({ params }) => void urls.push(params.url));
  await new Promise((resolve) => session.post("Debugger.enable", resolve)); // reports earlier ones too
  return () => [...urls];
}
