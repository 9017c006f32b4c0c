/** A {@link StatefulHost} in a process of its own, with options from JSON: prints its address. */

import { AsyncLocalStorage } from "node:async_hooks";
import process from "node:process";
import { pul } from "./package.ts";
import { StatefulHost } from "./stateful_host.ts";

const [, , storage = "", seeds = ""] = process.argv;
const host = await StatefulHost.start(JSON.parse(storage), { seeds: JSON.parse(seeds) });
// Tests reach it through a node outside of its cluster, which outlives that of the host.
const control = await pul.actorSystem({ addr: "127.0.0.1:0", logger: pul.silentLogger });
const outsideCalls = AsyncLocalStorage.snapshot(); // else entities would be sought in that node
await control.spawn({
  receive: ([method, args]: [string, unknown[]]) =>
    outsideCalls(() => Reflect.apply(Reflect.get(host, method), host, args)),
}, { name: "host" });
// deno-lint-ignore no-console -- the first line is what the test waits for
console.log(control.addr, host.system.addr);
