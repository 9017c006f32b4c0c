/**
 * Replaces the runtime's timers, clocks, random numbers and sockets while a test cluster exists.
 *
 * Each replacement asks who owns the running code. For code outside of the simulation, such as the
 * test runner, it calls the original.
 *
 * @module
 */

import { syncBuiltinESMExports } from "node:module";
import net from "node:net";
import timers from "node:timers";
import timerPromises from "node:timers/promises";
import { PulsingRuntimeError } from "../../errors.ts";
import { setSimulatedSystem } from "../../system/global.ts";
import { type Clock, sleep } from "../../world/clock.ts";
import { randomFraction, randomId } from "../../world/random.ts";
import { describe } from "../trace/describe.ts";
import { currentOwner, type Owner } from "../owner.ts";
import { SimulatedTimer } from "./simulated_timer.ts";

/** Does for simulated code what a function of the runtime does; `real` calls that function. */
type Replacement = (owner: Owner, args: unknown[], real: () => unknown) => unknown;

const PASS_A_FAKE = 'pass your code a fake client, for example in "onStart"';

let users = 0;
const undos: (() => void)[] = [];

/** Replaces the globals, until all who have asked for that have disposed the result. */
export function simulateGlobals(): Disposable {
  if (users++ === 0) {
    replaceTimers(globalThis);
    replaceTimers(timers);
    replaceSleeps();
    replaceClocks();
    replaceChance();
    replaceConsole();
    replaceSockets();
    setSimulatedSystem(() => currentOwner()?.system());
    syncBuiltinESMExports();
  }
  return { [Symbol.dispose]: release };
}

function release(): void {
  if (--users > 0) return;
  for (const undo of undos.splice(0).reverse()) undo();
  setSimulatedSystem(undefined);
  syncBuiltinESMExports();
  SimulatedTimer.forgetAll();
}

function replaceTimers(holder: object): void {
  for (const kind of ["setTimeout", "setInterval", "setImmediate"] as const) {
    replace(holder, kind, (owner, [callback, ...args], real) => {
      if (owner.clock === undefined || typeof callback !== "function") return real();
      const delayMs = kind === "setImmediate" ? 0 : Number(args.shift());
      return new SimulatedTimer(owner, owner.clock, kind, () => callback(...args), delayMs);
    });
    intercept(holder, kind.replace("set", "clear"), {
      apply: (real, self, args) =>
        void (SimulatedTimer.of(args[0])?.close() ?? Reflect.apply(real, self, args)),
    });
  }
}

function replaceSleeps(): void {
  replaceTimed(timerPromises, "setTimeout", async (clock, [ms, value, options]) => {
    await sleep(clock, Number(ms) || 1, Object(options).signal);
    return value;
  });
  replaceTimed(Reflect.get(globalThis, "Bun"), "sleep", (clock, [ms]) => {
    return sleep(clock, ms instanceof Date ? ms.getTime() - clock.wallTime() : Number(ms) || 1);
  });
  replaceTimed(AbortSignal, "timeout", (clock, [ms]) => {
    const controller = new AbortController();
    const abort = () => controller.abort(new DOMException("Signal timed out", "TimeoutError"));
    clock.setTimer(abort, Number(ms));
    return controller.signal;
  });
}

function replaceClocks(): void {
  replaceTimed(performance, "now", (clock) => clock.now());
  replaceTimed(Date, "now", (clock) => Math.floor(clock.wallTime()));
  intercept(globalThis, "Date", {
    construct: (real, args, target) =>
      Reflect.construct(real, args.length === 0 ? [Date.now()] : args, target),
    apply: () => new Date().toString(),
  });
  const { constructor } = Date.prototype;
  Date.prototype.constructor = Date; // libraries compare the two
  undos.push(() => Date.prototype.constructor = constructor);
}

function replaceChance(): void {
  replace(Math, "random", ({ random }) => randomFraction(random));
  replace(crypto, "randomUUID", ({ random }) => {
    return randomId(random).replace(/^(.{8})(.{4}).(.{3}).(.{3})/, "$1-$2-4$3-8$4-");
  });
}

function replaceConsole(): void {
  for (const level of ["debug", "log", "info", "warn", "error"]) {
    replace(globalThis.console, level, (owner, args, real) => {
      owner.stage?.trace?.add(owner, {
        kind: "log",
        text: `prints ${
          args.map((one) => typeof one === "string" ? one : describe(one)).join(" ")
        }`,
      });
      if (!owner.run?.isMuted) real();
    });
  }
}

function replaceSockets(): void {
  replace(globalThis, "fetch", async (owner, args, real) => {
    const standIn = owner.stage?.fetch;
    if (standIn === undefined && owner.side === "test") return await real();
    const request: Request = Reflect.construct(Request, args);
    const advice = 'pass a stand-in as the option "fetch" of the cluster';
    if (standIn === undefined) throw misuse(owner, `fetch("${request.url}")`, advice);
    const text = `fetches ${request.method} ${request.url}`;
    owner.stage?.trace?.add(owner, { kind: "call", text });
    return await standIn(request);
  });
  refuse(globalThis, "WebSocket", "a WebSocket");
  refuse(net.Socket.prototype, "connect", "a socket of node:net");
  refuse(net.Server.prototype, "listen", "a server of node:net");
  for (const runtime of ["Deno", "Bun"]) {
    for (const name of ["connect", "connectTls", "listen", "listenTls", "serve", "udpSocket"]) {
      refuse(Reflect.get(globalThis, runtime), name, `${runtime}.${name}`);
    }
  }
}

function refuse(object: object | undefined, name: string, what: string): void {
  replace(object, name, (owner, _, real) => {
    if (owner.side === "test") return real();
    throw misuse(owner, what, PASS_A_FAKE);
  });
}

function misuse({ who, lane, run }: Owner, what: string, advice: string): Error {
  const place = who === "" ? lane : `"${who}" on ${lane}`;
  const error = new PulsingRuntimeError(
    `Cannot use ${what} in ${place}: a simulated node has no real network, ${advice}`,
    { kind: "unsupported" },
  );
  run?.fail(error);
  return error;
}

function replaceTimed(
  object: object | undefined,
  name: string,
  timed: (clock: Clock, args: unknown[]) => unknown,
): void {
  replace(object, name, ({ clock }, args, real) => clock ? timed(clock, args) : real());
}

function replace(object: object | undefined, name: string, replacement: Replacement): void {
  const choose = (args: unknown[], real: () => unknown) => {
    const owner = currentOwner();
    return owner === undefined ? real() : replacement(owner, args, real);
  };
  intercept(object, name, {
    apply: (real, self, args) => choose(args, () => Reflect.apply(real, self, args)),
    construct: (real, args, target) =>
      Object(choose(args, () => Reflect.construct(real, args, target))),
  });
}

/** Puts a proxy in the place of a function, if this runtime has it. A proxy keeps its properties. */
function intercept(
  object: object | undefined,
  name: string,
  handler: ProxyHandler<() => unknown>,
): void {
  const real = object && Reflect.get(object, name);
  if (object === undefined || typeof real !== "function") return;
  const before = Object.getOwnPropertyDescriptor(object, name);
  const value = new Proxy(real, handler);
  const configurable = before?.configurable ?? true;
  Reflect.defineProperty(object, name, { value, writable: true, configurable });
  undos.push(() => {
    if (Reflect.get(object, name) !== value) return; // the test has put a mock of its own there
    if (before === undefined) Reflect.deleteProperty(object, name);
    else Reflect.defineProperty(object, name, before);
  });
}
