/** The process of `startNode`: starts a program, and prints a control address and that of its node. */

import { AsyncLocalStorage } from "node:async_hooks";
import process from "node:process";
import { startSystem } from "./package.ts";

const [, , program = "", args = ""] = process.argv;
const { start } = await import(program);
const host = await start(...JSON.parse(args));
// Tests reach it through a node outside of its cluster, which outlives that of the host.
const control = await startSystem();
const outsideCalls = AsyncLocalStorage.snapshot(); // else entities would be sought in that node
await control.spawn({
  receive: ([method, args]: [string, unknown[]]) => outsideCalls(() => host[method](...args)),
}, { name: "host" });
// deno-lint-ignore no-console -- the first line is what the test waits for
console.log(control.addr, host.system.addr);
