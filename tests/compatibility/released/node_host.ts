/** A node with an entity class, a workflow and a queue. Today and the last release run this file. */

import type { ActorSystem, InitOptions } from "../../../mod.ts";
import { pul, startSystem } from "./package.ts";

class Notebook {
  state = { count: 0 };
  notes = pul.storedList<string>();
  add(note: string): number {
    this.notes.push(note);
    return ++this.state.count;
  }
  addLater(afterMs: number): Promise<void> {
    return pul.context().schedule<Notebook>("later", { afterMs }).add("by a timer");
  }
  read(): Promise<string[]> {
    return this.notes.slice();
  }
}

function declare(system: ActorSystem) {
  return {
    system,
    notebooks: pul.entity(Notebook, { name: "Notebook", system }),
    orders: pul.workflow("order", async (run) => {
      const price = await run.step("price", () => Math.random());
      return { price, answer: await run.waitFor("answer") };
    }, { system }),
  };
}

export class Host implements AsyncDisposable {
  #app: ReturnType<typeof declare> | undefined;

  /** Starts the node, and returns its address. */
  async start(options: InitOptions): Promise<string> {
    await this.stop();
    this.#app = declare(await startSystem({ storage: "memory", ...options }));
    return `${this.#app.system.addr}`;
  }
  /** Starts a node that only visits a cluster. */
  async visit(options: InitOptions): Promise<void> {
    await (await pul.actorSystem({ ...options, logger: pul.silentLogger })).shutdown();
  }
  async stop(): Promise<void> {
    await this.#app?.system.shutdown();
  }
  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }
  memberCount(): number {
    return this.#app!.system.members().length;
  }

  add(key: string, note: string): Promise<number> {
    return this.#app!.notebooks.at(key).add(note);
  }
  addLater(key: string, afterMs: number): Promise<void> {
    return this.#app!.notebooks.at(key).addLater(afterMs);
  }
  read(key: string): Promise<string[]> {
    return this.#app!.notebooks.at(key).read();
  }

  async order(id: string): Promise<void> {
    await this.#app!.orders.at(id).start();
  }
  async stateOf(id: string): Promise<string> {
    return (await this.#app!.orders.at(id).status()).state;
  }
  async answer(id: string, answer: string): Promise<unknown> {
    const run = this.#app!.orders.at(id);
    await run.send("answer", answer);
    return (await run.result()).answer;
  }
  /** The ids of the waiting runs. */
  async waiting(): Promise<string[]> {
    const runs = await Array.fromAsync(this.#app!.orders.list({ state: "waiting" }));
    return runs.map(({ id }) => `${id}`).sort();
  }

  async put(jobId: string): Promise<void> {
    await using writer = await this.#app!.system.queue.write("jobs", { numBuckets: 1 });
    await writer.put({}, { jobId });
  }
  /** Puts the first characters of an emoji, of which there are two. */
  async putEmoji(length: number): Promise<void> {
    await using writer = await this.#app!.system.queue.write("texts", { numBuckets: 1 });
    await writer.put({ text: "😀".slice(0, length) });
  }
  /** The length of each text, and whether it is well-formed. */
  async texts(): Promise<unknown[]> {
    await using reader = await this.#app!.system.queue.read<{ text: string }>("texts");
    return (await reader.get()).map(({ text }) => [text.length, text.isWellFormed()]);
  }
  /** Leaves a removed job, a dead letter that is retried, and a job that waits for its retry. */
  async putMails(): Promise<void> {
    const { queue } = this.#app!.system;
    await using writer = await queue.write("mails", { numBuckets: 1 });
    await writer.put({}, { jobId: "removed", delayMs: 60_000 });
    await writer.remove("removed");
    for (const jobId of ["dead", "postponed"]) await writer.put({}, { jobId });
    await using reader = await queue.read("mails", { group: "workers" });
    const [dead, postponed] = await reader.take({ limit: 2 });
    await dead!.fail(new Error("no address"));
    await postponed!.retry({ delayMs: 3_600_000 });
    await (await queue.deadLetters("mails")).retry("dead");
  }
  async delayedMails(): Promise<number | undefined> {
    return (await this.#app!.system.queue.stats("mails")).groups["workers"]?.delayed;
  }
  /** Finishes the due jobs, and returns their ids. */
  async work(queue = "jobs"): Promise<string[]> {
    await using reader = await this.#app!.system.queue.read(queue, { group: "workers" });
    const jobs = await reader.take();
    await Promise.all(jobs.map((job) => job.ack()));
    return jobs.map(({ jobId }) => jobId);
  }
}

export function start(): Host {
  return new Host();
}
