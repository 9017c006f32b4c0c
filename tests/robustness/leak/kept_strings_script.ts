/**
 * Sends chats over a link to an actor that keeps one id of each, and prints by how many bytes the
 * heap has grown. See `kept_strings_test.ts`.
 */

// deno-lint-ignore-file no-console -- the test reads what is printed

import process from "node:process";
import * as pul from "../../../mod.ts";
import { collect } from "./collector.ts";

const CHATS = Number(process.argv[2]);
const IN_FLIGHT = 50;

type Chat = readonly { readonly id: string; readonly text: string }[];

class Keeper {
  readonly #ids: string[] = [];
  keep(chat: Chat): number {
    return this.#ids.push(chat[10]!.id);
  }
}

/** The worst case: only short strings, some of which take two bytes for each character. */
const CHAT: Chat = Array.from({ length: 40 }, () => ({
  id: crypto.randomUUID(),
  text: "It’s on its way, and will arrive today.",
}));

const network = new pul.MemoryNetwork(pul.systemClock);
const common = { storage: "memory", logger: pul.silentLogger, transport: pul.memory(network) };
await using one = await pul.actorSystem({ ...common, addr: "127.0.0.1:1" });
await using two = await pul.actorSystem({ ...common, addr: "127.0.0.1:2", seeds: ["127.0.0.1:1"] });
await two.spawnClass(Keeper, { name: "keeper" });
const keeper = (await one.resolve("keeper", { timeoutMs: 10_000 })).asType(Keeper);

const before = heldBytes();
for (let sent = 0; sent < CHATS; sent += IN_FLIGHT) {
  await Promise.all(Array.from({ length: IN_FLIGHT }, () => keeper.keep(CHAT)));
}
console.log(heldBytes() - before);

function heldBytes(): number {
  collect();
  return process.memoryUsage().heapUsed;
}
