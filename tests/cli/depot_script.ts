/** An app with something for each command to change. It prints its address. */

import process from "node:process";
import * as pul from "../../mod.ts";
import { eventually } from "../harness.ts";

const system = await pul.actorSystem({
  addr: "127.0.0.1:0",
  storage: process.argv[2]!,
  logger: pul.silentLogger,
});

/** What has happened, such as `"retried a"`. */
const seen = new Set<string>();

class Crate {
  state = { text: "" };
  fill(length: number) {
    this.state.text = "x".repeat(length);
  }
}

const crates = pul.entity(Crate, { name: "Crate", system });
const orders = pul.workflow("order", async (run, id: string, plan: "waits" | "fails") => {
  if (plan === "fails") await run.step("pay", () => failOnce(id), { attempts: 1 });
  await run.waitFor("approval");
}, { system, version: 1 });
const mails = await system.queue.write("mails", { numBuckets: 1 });
await system.queue.work<{ id: string; fails?: true }>("mails", ({ id, fails }) => {
  if (fails) failOnce(id);
  seen.add(`worked ${id}`);
}, { attempts: 1 });
const news = await system.topic.read("news");
news.onMessage((id) => void seen.add(`published ${id}`));
await news.start();

function failOnce(id: string): void {
  if (seen.has(`failed ${id}`)) return void seen.add(`retried ${id}`);
  seen.add(`failed ${id}`);
  throw new Error("no funds");
}

class Depot {
  has(fact: string) {
    return seen.has(fact);
  }
  async startRun(id: string, plan: "waits" | "fails") {
    await orders.at(id).start(id, plan);
    const state = plan === "waits" ? "waiting" : "failed";
    await eventually(async () => (await orders.at(id).status()).state === state);
  }
  async failJob(id: string) {
    await mails.put({ id, fails: true }, { jobId: id });
    const dead = await system.queue.deadLetters("mails");
    await eventually(async () => (await dead.list()).some(({ jobId }) => jobId === id));
  }
  async delayJob(id: string) {
    await mails.put({ id }, { jobId: id, delayMs: 86_400_000 });
  }
}

class Waiter {
  wait(id: string) {
    pul.context().signal.addEventListener("abort", () => seen.add(`cancelled ${id}`));
    return eventually(() => seen.has(`cancelled ${id}`), { timeoutMs: 120_000 });
  }
}

// Together, these are larger than the buffer of a pipe.
for (const key of ["a", "b", "c"]) await crates.at(key).fill(100_000);
await pul.remote(Depot).spawn({ system, name: "depot", public: true });
await pul.remote(Waiter).spawn({ system, name: "waiter", public: true });
process.stdout.write(`${JSON.stringify(system.addr)}\n`);
