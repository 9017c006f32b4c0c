/** An instance with `addr: "storage"`, which has an actor, a queue and a chat. */

import process from "node:process";
import { streamText } from "ai";
import { MockLanguageModelV4, simulateReadableStream } from "ai/test";
import { chat, durable } from "../../lib/ai/mod.ts";
import * as pul from "../../mod.ts";
import { FINISH } from "../../tests/postgres/distant/first_token.ts";
import { median } from "../../tests/tools/median.ts";
import { CONCURRENCY, type Task, workload } from "../drain/workload.ts";
import { obey } from "../workflows/commands.ts";

const system = await pul.actorSystem({ addr: "storage", storage: process.argv[2] ?? "" });
const writer = await system.queue.write<Task>("jobs", { retention: { deleteConsumed: true } });

/** Answers with the id of the process in which it runs. */
const model = new MockLanguageModelV4({
  doStream: () =>
    Promise.resolve({
      stream: simulateReadableStream({
        chunks: [
          { type: "text-start", id: "0" },
          { type: "text-delta", id: "0", delta: `pid ${process.pid}` },
          { type: "text-end", id: "0" },
          FINISH,
        ],
        chunkDelayInMs: 1,
      }),
    }),
});
const support = chat("support", (run, { messages }) => {
  return streamText({ ...durable(run, { model }), messages });
}, { system, version: 1 });
await support.workflow.counts();

await obey({
  ...workload(() => ({
    put: (task) => writer.put(task),
    putList: (tasks) => writer.put(tasks),
    left: async () => (await writer.stats()).groups.workers?.lag ?? Infinity,
    async work(handle) {
      const worker = await system.queue.work("jobs", handle, { concurrency: CONCURRENCY });
      return () => worker.close();
    },
  })),
  async spawnEcho() {
    await system.spawn({ receive: (message: unknown) => message }, { name: "echo" });
  },
  async callMs(calls: number) {
    const echo = await system.resolve("echo", { timeoutMs: 10_000 });
    const times: number[] = [];
    for (let call = 0; call < calls; call++) {
      const began = performance.now();
      await echo.ask(call);
      times.push(performance.now() - began);
    }
    return median(times);
  },
  async firstTokenMs(questions: number) {
    const times = { own: [] as number[], other: [] as number[] };
    for (let question = 0; question < questions; question++) {
      const { pid, ms } = await ask(crypto.randomUUID());
      times[pid === process.pid ? "own" : "other"].push(ms);
    }
    return { own: median(times.own), other: median(times.other) };
  },
});

/** Begins a chat. Returns the process that has answered, and the time until its first token. */
async function ask(id: string): Promise<{ pid: number; ms: number }> {
  const message = { id, role: "user", parts: [{ type: "text", text: "Who answers?" }] };
  const request = new Request("http://localhost/api/chat", {
    method: "POST",
    headers: { "content-type": "application/json" },
    body: JSON.stringify({ id, messages: [message] }),
  });
  const began = performance.now();
  const { body } = await support.fetch(request, { user: id });
  let first: { pid: number; ms: number } | undefined;
  for await (const events of body?.pipeThrough(new TextDecoderStream()) ?? []) {
    const [, pid] = /pid (\d+)/.exec(events) ?? [];
    if (pid !== undefined) first ??= { pid: Number(pid), ms: performance.now() - began };
  }
  if (first === undefined) throw new Error("Cannot use the result: the answer has no text");
  return first;
}
