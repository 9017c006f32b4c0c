/**
 * Programs in which an actor in a worker never stops computing, and is killed. On Deno its thread
 * burns until the process ends, so each runs in a process of its own; its word says which.
 */

// deno-lint-ignore-file no-console -- a command-line tool

import { existsSync, rmSync, writeFileSync } from "node:fs";
import process from "node:process";
import { sleep } from "../../lib/base/platform/clock.ts";
import * as pul from "../../mod.ts";
import { blockFor } from "../system/blocking.ts";

class CpuActor {
  count = 0;
  constructor(begun?: string) {
    if (begun !== undefined) this.loop(begun);
  }
  incr(): number {
    return ++this.count;
  }
  /** Writes a file when it begins, and never ends. */
  loop(begun: string): never {
    writeFileSync(begun, "");
    for (;;) blockFor(1_000);
  }
  /** Writes a file when it begins, and ends once the file is gone. */
  loopWhile(begun: string): void {
    writeFileSync(begun, "");
    while (existsSync(begun)) blockFor(20);
  }
  async loopLater(begun: string): Promise<never> {
    await new Promise((resolve) => setTimeout(resolve, 1));
    return this.loop(begun);
  }
}
export const Cpu: pul.RemoteClass<typeof CpuActor> = pul.remote(CpuActor, {
  name: "StuckCpu",
  module: import.meta.url,
});

const placement = "worker";
const [word = "", folder = ""] = (process.env.STUCK_WORKER ?? "").split("|");
async function init(limits: Partial<pul.Limits> = {}): Promise<void> {
  await pul.init({ workers: 1, limits: { shutdownTimeoutMs: 500, ...limits } });
}

let files = 0;

/** Has an actor compute for ever, and waits until it does. */
async function begun(begin: (file: string) => Promise<unknown>): Promise<string> {
  const file = `${folder}/${files++}`;
  begin(file).catch(() => {}); // it is killed
  while (!existsSync(file)) await new Promise((resolve) => setTimeout(resolve, 5));
  return file;
}

async function killedInLoop(name: string, method: "loop" | "loopLater" = "loop"): Promise<void> {
  const cpu = await Cpu.spawn({ placement, name });
  await begun((file) => cpu[method](file));
  pul.getSystem().kill(name);
}

/** Hears why an actor ends. */
async function reasonOfEnd(actor: object): Promise<PromiseWithResolvers<string>> {
  const end = Promise.withResolvers<string>();
  const watcher = await pul.getSystem().spawn({
    receive: (_, context) => context.watch(actor),
    onTerminated: ({ reason }) => end.resolve(reason),
  });
  await watcher.ask("watch");
  return end;
}

async function answer(): Promise<number> {
  return await (await Cpu.spawn({ placement })).incr();
}

const programs: Readonly<Record<string, () => Promise<void>>> = {
  /** As a user has found it. */
  async killed() {
    await init();
    await killedInLoop("cpu");
    console.log(await answer());
  },
  async "killed after an await"() {
    await init();
    await answer(); // another actor lives there, and might be the one that computes
    await killedInLoop("cpu", "loopLater");
    console.log(await answer());
  },
  async "given up in its constructor"() {
    await init();
    const controller = new AbortController();
    const { signal } = controller;
    await begun((file) => Cpu.spawn({ placement, args: [file], signal }));
    controller.abort();
    console.log(await answer());
  },
  async "among others"() {
    await init({ workerProbeMs: 20, workerSilentProbes: 5 });
    const restarted = await Cpu.spawn({ placement, restartPolicy: "on-failure", minBackoffMs: 1 });
    await restarted.incr();
    const lost = await reasonOfEnd(await Cpu.spawn({ placement }));
    await killedInLoop("cpu");
    console.log(await restarted.incr().catch((error) => error.kind), await lost.promise);
    console.log(await restarted.incr());
  },
  async forgets() {
    await init({ workerProbeMs: 20, workerSilentProbes: 5 });
    await killedInLoop("cpu", "loopLater");
  },
  async "ends after the shutdown"() {
    await init({ shutdownTimeoutMs: 50 });
    const cpu = await Cpu.spawn({ placement });
    const file = await begun((file) => cpu.loopWhile(file));
    await pul.shutdown();
    rmSync(file);
    await sleep(pul.systemClock, 300);
    const before = process.cpuUsage();
    await sleep(pul.systemClock, 700);
    console.log(process.cpuUsage(before).user < 70_000 ? "idle" : "busy");
  },
  async "too many"() {
    await init({ maxStuckWorkers: 1 });
    for (const name of ["a", "b"]) await killedInLoop(name);
    await answer().catch((error) => console.log(error.kind, error.message));
  },
};

if (import.meta.main) {
  await programs[word]!();
  const startedAt = performance.now();
  if (word !== "forgets") await pul.shutdown();
  console.log(performance.now() - startedAt < 4_500 ? "down" : "late"); // the default is 5 s
}
