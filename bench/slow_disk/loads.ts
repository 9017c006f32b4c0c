/** The loads of writes to SQLite, and the actor that they should not disturb. */

import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import * as pul from "../../mod.ts";

/** Writes to files in a folder, until the process ends. */
type Load = (storagePath: string) => Promise<unknown> | void;

const TEXT = "x".repeat(1_000);
const TOKEN_MS = 20;

/** How many changes, steps, tokens or puts the load of this process has finished. */
let done = 0;

/** The loads by their names. A number is a rate per second, unless it counts runs. */
export const LOADS: Readonly<Record<string, Load>> = {
  "none": () => {},
  "changes-50": entities(1, 50),
  "changes-300": entities(1, 300),
  "changes-300-in-4-classes": entities(4, 300),
  "steps-1-run": runs(1, count),
  "steps-64-runs": runs(64, count),
  "emit-20-runs": runs(20, emitTokens),
  "jobs-300": jobs("flush", 300),
  "jobs-100-always": jobs("always", 100),
  "jobs-300-always": jobs("always", 300),
};

/** An actor that stores nothing. */
export class Bystander {
  echo(value: number): number {
    return value;
  }

  /** The progress of the load, the CPU time of the process, and its clock. */
  sample(): { done: number; cpuMs: number; at: number } {
    const { user, system } = process.cpuUsage();
    return { done, cpuMs: (user + system) / 1_000, at: performance.now() };
  }

  async *tokens(): AsyncGenerator<void> {
    while (true) yield await sleep(TOKEN_MS);
  }
}

function entities(classes: number, perSecond: number): Load {
  return (storagePath) => {
    const all = Array.from({ length: classes }, (_, n) => chats(storagePath, `Chat${n}`));
    return arrive(perSecond, async (n) => await all[n % classes]?.at(`${n % 499}`).say());
  };
}

function chats(storagePath: string, name: string) {
  class Chat {
    state = { count: 0, text: TEXT };
    say(): void {
      this.state.count++;
    }
  }
  return pul.entity(Chat, { name, backend: "sqlite", storagePath });
}

function runs(lanes: number, step: (context: pul.StepContext) => unknown): Load {
  return (storagePath) => {
    const Runs = pul.workflow("runs", async (run) => {
      for (let n = 0; n < 1_000; n++) await run.step("step", step);
    }, { storagePath });
    return Promise.all(Array.from({ length: lanes }, async (_, lane) => {
      for (let n = 0;; n++) {
        await Runs.at(`${lane}-${n}`).start();
        await Runs.at(`${lane}-${n}`).result();
      }
    }));
  };
}

async function emitTokens({ emit }: pul.StepContext): Promise<void> {
  for (let n = 0; n < 200; n++) {
    await sleep(TOKEN_MS);
    await emit("token");
    count();
  }
}

function jobs(durability: "flush" | "always", perSecond: number): Load {
  return async (storagePath) => {
    const options = { backend: "sqlite", storagePath, durability };
    const writer = await pul.queue.write("jobs", options);
    await pul.queue.work("jobs", () => {}, { ...options, concurrency: 8 });
    await arrive(perSecond, (id) => writer.put({ id, text: TEXT }));
  };
}

/** Starts work at random moments, however long it takes. */
async function arrive(perSecond: number, work: (n: number) => Promise<unknown>): Promise<void> {
  let at = performance.now();
  for (let n = 0;; n++) {
    at += -Math.log(1 - Math.random()) * 1_000 / perSecond;
    const leftMs = at - performance.now();
    if (leftMs > 0) await sleep(leftMs);
    void work(n).then(count);
  }
}

function count(): void {
  done++;
}
