/**
 * Makes many calls of each kind and prints by how many bytes the heap grows with each call,
 * as one line of JSON. Needs a garbage collector that can be called: see `heap_test.ts`.
 */

// deno-lint-ignore-file no-console -- the test reads what is printed

import process from "node:process";
import * as pul from "../../../mod.ts";
import { collect } from "./collector.ts";
import { repetitions } from "../../tools/test_length.ts";

const CALLS = 1_000_000;
/** For the kinds that make errors, which cost much more time. */
const SLOW_CALLS = repetitions({ short: 200_000, long: 1_000_000 });
const ROUNDS = 10;
const IN_FLIGHT = 1_000;

class Worker {
  value = 0;
  add(by: number) {
    return this.value += by;
  }
  async later(by: number) {
    return await Promise.resolve(by);
  }
  fail() {
    throw new pul.PulsingBusinessError(1, "no");
  }
  async *items(count: number) {
    for (let n = 0; n < count; n++) yield n;
  }
}

const network = new pul.MemoryNetwork(pul.systemClock);
const common = { logger: pul.silentLogger, transport: pul.memory(network) };
const one = await pul.actorSystem({ storage: "memory", ...common, addr: "127.0.0.1:1" });
const two = await pul.actorSystem({
  storage: "memory",
  ...common,
  addr: "127.0.0.1:2",
  seeds: ["127.0.0.1:1"],
});
const local = await one.spawnClass(Worker, { mailboxCapacity: IN_FLIGHT });
await two.spawnClass(Worker, { name: "far", mailboxCapacity: IN_FLIGHT });
const found = await one.resolve("far", { timeoutMs: 10_000 });
const remote = found.asType(Worker);

const kinds: Readonly<Record<string, (n: number) => Promise<unknown>>> = {
  "local ask": (n) => n % 4 === 0 ? local.later(n) : local.add(1),
  "local tell": () => local.$ref.tell({ __call__: "add", args: [1] }),
  "local failures and deadlines": (n) =>
    n % 2 === 0 ? local.fail().catch(() => {}) : local.$with({ timeoutMs: 60_000 }).add(1),
  "remote ask, by name": (n) => n % 16 === 0 ? remote.fail().catch(() => {}) : remote.add(1),
};

const slopes: Record<string, number> = {};
for (const [kind, call] of Object.entries(kinds)) {
  const calls = kind === "local ask" || kind === "local tell" ? CALLS : SLOW_CALLS;
  await round(call, calls / ROUNDS); // what is compiled and kept for good does not count
  const before = heapBytes();
  for (let index = 0; index < ROUNDS; index++) await round(call, calls / ROUNDS);
  slopes[kind] = (heapBytes() - before) / calls;
}
console.log(JSON.stringify(slopes));
await two.shutdown();
await one.shutdown();
// On a busy machine, Deno 2.9.6 can crash in a background thread of V8 if this script ends by itself.
process.exit(0);

async function round(call: (n: number) => Promise<unknown>, calls: number): Promise<void> {
  for (let sent = 0; sent < calls; sent += IN_FLIGHT) {
    await Promise.all(Array.from({ length: IN_FLIGHT }, (_, n) => call(n)));
  }
}

function heapBytes(): number {
  for (let times = 0; times < 3; times++) collect();
  return process.memoryUsage().heapUsed;
}
