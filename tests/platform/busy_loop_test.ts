/** Sockets are read while work goes on, whatever chains the work. */

import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, connect, createServer } from "node:net";
import * as pul from "../../mod.ts";
import { eventually, test } from "../harness.ts";
import { temporaryFolder } from "../tools/temporary_folder.ts";

const STEP_MS = 10;

/** The steps of a chain. Without turns for the sockets, an echo waits for all or at least 60. */
const STEPS = 100;

/** The most steps during one echo, which needs two polls. A busy machine makes it fewer. */
const MOST_STEPS = 25;

/** Work that blocks the thread without using the CPU, until the test has seen enough. */
class Work {
  steps = 0;
  isOver = false;
  readonly #cell = new Int32Array(new SharedArrayBuffer(4));

  readonly step = (): void => {
    this.steps++;
    if (!this.isOver) Atomics.wait(this.#cell, 0, 0, STEP_MS);
  };

  async repeat(step: () => unknown): Promise<void> {
    for (let count = 0; count < STEPS; count++) await step();
  }
}

const many = Array.from({ length: STEPS }, (_, id) => ({ id }));
const deferred = () => new Promise<void>(pul.systemClock.defer);

type Chain = (work: Work, system: pul.ActorSystem, storagePath: string) => Promise<unknown>;

const workflowOn = (backend: "memory" | "sqlite"): Chain => async (work, system, storagePath) => {
  const options = { system, ...backend === "memory" ? { backend } : { backend, storagePath } };
  const Steps = pul.workflow(
    "steps",
    (run) => work.repeat(() => run.step("work", work.step)),
    options,
  );
  await Steps.at("one").start();
  await Steps.at("one").result();
};

const CHAINS: Record<string, Chain> = {
  "deferred callbacks": (work) => work.repeat(() => deferred().then(work.step)),
  "deferred callbacks between the user's immediates": (work) =>
    work.repeat(async () => {
      await deferred();
      await new Promise((resolve) => setImmediate(resolve));
      work.step();
    }),
  async "a loop of calls"(work, system) {
    const actor = await system.spawn({ receive: work.step });
    await work.repeat(() => actor.ask(0));
  },
  async "a full mailbox"(work, system) {
    const actor = await system.spawn({ receive: work.step });
    await Promise.all(many.map((message) => actor.ask(message)));
  },
  async "a local stream"(work, system) {
    const actor = await system.spawnClass(
      class Producer {
        async *items() {
          for (const _ of many) yield work.step();
        }
      },
    );
    await Array.fromAsync(actor.items());
  },
  async "calls to an entity"(work, system) {
    const Counter = pul.entity(
      class Counter {
        state = { count: 0 };
        add() {
          this.state.count++;
          work.step();
        }
      },
      { name: "Counter", system, backend: "memory" },
    );
    await work.repeat(() => Counter.at("one").add());
  },
  async "a backlog of jobs"(work, system) {
    await (await system.queue.write("jobs")).put(many);
    await system.queue.work("jobs", work.step);
  },
  async "a backlog of a topic"(work, system) {
    const reader = await system.topic.read("news");
    reader.onMessage(work.step);
    await reader.start();
    const writer = await system.topic.write("news");
    await Promise.all(many.map((message) => writer.publish(message)));
  },
  "a workflow in memory": workflowOn("memory"),
  "a workflow on sqlite": workflowOn("sqlite"),
};

/** Sends a byte back and forth, and returns the most steps that ran during one of three echoes. */
async function longestEcho(work: Work, begin: () => void): Promise<number> {
  await using server = createServer((socket) => socket.pipe(socket)).listen(0, "127.0.0.1");
  await once(server, "listening");
  const socket = connect((server.address() as AddressInfo).port, "127.0.0.1");
  let longest = 0;
  begin();
  for (let busyEchoes = 0; busyEchoes < 3 && work.steps < STEPS;) {
    const before = work.steps;
    socket.write("x");
    await once(socket, "data");
    longest = Math.max(longest, work.steps - before);
    if (work.steps > before) busyEchoes++;
  }
  await once(socket.end(), "close");
  return longest;
}

for (const [name, chain] of Object.entries(CHAINS)) {
  test(`sockets are read during ${name}`, async () => {
    await using folder = await temporaryFolder();
    await using system = await pul.actorSystem({ storage: "memory", logger: pul.silentLogger });
    const work = new Work();
    let ended: Promise<unknown> | undefined;
    const longest = await longestEcho(work, () => ended = chain(work, system, folder.path));
    work.isOver = true;
    await ended;
    await eventually(() => work.steps >= STEPS);
    assert.ok(longest <= MOST_STEPS, `an echo has waited for ${longest} steps`);
  });
}

test("deferred callbacks keep their order across a pause for the sockets", async () => {
  const work = new Work();
  const order: number[] = [];
  let next = 0;
  for (let round = 0; round < 8; round++) {
    for (const number of [next, next + 1]) {
      pul.systemClock.defer(() => order.push(number));
      work.step();
    }
    next += 2;
    if (round % 2 === 1) await new Promise((resolve) => setImmediate(resolve));
  }
  await deferred();
  assert.deepEqual(order, Array.from({ length: next }, (_, number) => number));
});
