/** A program that names no storage. Workers import this module too. */

import assert from "node:assert/strict";
import { type LogEntry, loggerOf } from "../../lib/base/platform/logger.ts";
import * as pul from "../../mod.ts";

export class Tally {
  state = { count: 0 };
  add(): number {
    return ++this.state.count;
  }
}

export class QueueMaker {
  /** Writes a record, and returns the backend of its queue. */
  make(name: string): Promise<string> {
    return backendOfQueue(pul.context().system, name);
  }

  async putJob(name: string): Promise<void> {
    await using writer = await pul.context().system.queue.write(name);
    await writer.put({}, { jobId: "a" });
  }
}
pul.remote(QueueMaker, { module: import.meta.url });

/** Writes a record to a queue, and returns its backend. */
export async function backendOfQueue(
  system: pul.ActorSystem,
  name: string,
  options?: pul.QueueWriteOptions,
): Promise<string> {
  await using writer = await system.queue.write(name, options);
  await writer.put({ id: 1 });
  return (await writer.stats()).backend;
}

/** Runs the program twice. The second run finds the data of the first, except in memory. */
export async function expectProgramRuns(storage: string, backend: string): Promise<void> {
  assert.deepEqual(await runProgram(storage), { backend, count: 1, runs: 1, records: 1 });
  const kept = backend === "memory" ? 1 : 2;
  assert.deepEqual(await runProgram(storage), { backend, count: kept, runs: kept, records: kept });
}

async function runProgram(storage: string): Promise<object> {
  const logged: LogEntry[] = [];
  const logger = loggerOf((entry) => logged.push(entry));
  const environment = new Map([["PULSING_STORAGE", storage]]);
  await using tallies = pul.entity(Tally, { name: "orders" });
  await using system = await pul.init({ environment, logger });
  const body = (run: pul.WorkflowContext) => run.step("count", () => tallies.at("all").add());
  await using orders = pul.workflow("orders", body, { concurrency: { total: 1 } });
  const order = orders.at(crypto.randomUUID());
  const started = Promise.withResolvers<unknown>();
  await pul.queue.work("orders", () => started.resolve(order.start()));
  const writer = await pul.queue.write("orders", { numBuckets: 1, durability: "always" });
  await writer.put({ id: 1 });
  await started.promise;
  const count = await order.result();
  const runs = (await Array.fromAsync(orders.keys())).length;
  const { backend, records } = await writer.stats();
  await system.shutdown();
  assert.deepEqual(logged.filter(({ level }) => level === "warn" || level === "error"), []);
  return { backend, count, runs, records };
}
