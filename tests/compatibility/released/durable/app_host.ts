/**
 * A node with an app that has all that 0.5.0 stores for the first time. Today and the releases since
 * 0.5.0 run this same file.
 *
 * @module
 */

import assert from "node:assert/strict";
import type * as agents from "../../../../lib/ai/mod.ts";
import type { ActorSystem, HoldOptions, InitOptions, WorkflowContext } from "../../../../mod.ts";
import { eventually } from "../../../harness.ts";
import { entry, pul, startSystem } from "../package.ts";

const { chat } = await entry<typeof agents>("ai");

const PATIENT = { timeoutMs: 60_000 };
const HOUR_MS = 3_600_000;

/** The ids of the orders and of their jobs. With so many, both nodes of a cluster own some. */
export const ORDERS: readonly string[] = Array.from({ length: 24 }, (_, n) => `${n}`);

/** What `startNode` calls. The node hosts nothing before `declare`. */
export async function start(options: InitOptions): Promise<AppHost> {
  return new AppHost(await startSystem({ limits: { shutdownTimeoutMs: 60_000 }, ...options }));
}

/** One node, and what tests let it do. */
export class AppHost {
  readonly system: ActorSystem;
  readonly #calls: string[] = [];
  #app!: ReturnType<typeof declareApp>;

  constructor(system: ActorSystem) {
    this.system = system;
  }

  /** @param asksPerHour The `count` of the rate limit. */
  declare(asksPerHour: number): void {
    this.#app = declareApp(this.system, asksPerHour, this.#calls);
  }

  /** Starts a worker for the jobs. */
  async startWorker(): Promise<void> {
    await this.system.queue.work<{ id: string }>("mails", ({ id }) => {
      this.#calls.push(`${id} mail`);
    });
  }

  /** Brings the orders to their second round, uses up the rate limit, and fills a chat and a queue. */
  async fill(): Promise<void> {
    await Promise.all([...ORDERS.map((id) => this.#beginOrder(id)), this.#fillChat()]);
    await this.#app.ask.at("first").start();
    await this.#app.ask.at("first").result();
    await this.#joinLine("second");
    await this.#joinLine("third");
    await using writer = await this.system.queue.write("mails", { numBuckets: 4 });
    for (const id of ORDERS) await writer.put({ id }, { jobId: id });
    await writer.put({ id: "removed" }, { jobId: "removed", delayMs: 1 });
    assert.ok(await writer.remove("removed"));
    await writer.flush();
    await eventually(async () => (await this.#schedule()).timers.length > 0, PATIENT);
  }

  /** What the orders, the chat and the schedule have stored. */
  async stored(): Promise<unknown> {
    const orders = await Promise.all(ORDERS.map(async (id) => {
      const { round, steps } = await this.#app.order.at(id).status();
      return { round, steps: steps.map(({ name, state, endedAt }) => ({ name, state, endedAt })) };
    }));
    const { support } = this.#app;
    const list = await support.fetch(new Request("http://localhost/api/chat"), { user: "ann" });
    const messages = await support.at("ann", "1").messages();
    const { state, timers } = await this.#schedule();
    return { orders, chats: await list.json(), messages, schedule: { state, timers } };
  }

  /** Sends the orders the event that they wait for. */
  async ship(): Promise<void> {
    await Promise.all(ORDERS.map((id) => this.#app.order.at(id).send("ship", "post")));
  }

  async awaitOrders(): Promise<void> {
    for (const id of ORDERS) assert.equal(await this.#app.order.at(id).result(), "post");
  }

  /** Asks the chat, which answers with the summary and the history that it was given. */
  async recall(): Promise<string> {
    return textOf(await this.#app.support.at("ann", "1").send("recall"));
  }

  /** With room for one more step, the first in the stored line gets it, and the others wait on. */
  async advanceLine(): Promise<void> {
    await this.#joinLine("fourth");
    await this.#app.ask.at("second").result();
    await this.#untilInLine("third");
  }

  async hold(...subjects: HoldOptions[]): Promise<void> {
    await Promise.all(subjects.map((subject) => this.system.hold(subject)));
  }

  async resume(...subjects: HoldOptions[]): Promise<void> {
    for (const subject of subjects) await this.system.resume(subject);
  }

  /** @param seeds If given, a visitor asks that cluster for its backup. */
  async backup(seeds?: string[]): Promise<Uint8Array> {
    await using visitor = seeds && await visit(seeds);
    return await new Response((visitor ?? this.system).backup()).bytes();
  }

  /** @param seeds If given, a visitor restores into that cluster. */
  async restore(bytes: Uint8Array, seeds?: string[]): Promise<void> {
    await using visitor = seeds && await visit(seeds);
    assert.deepEqual((await (visitor ?? this.system).restore(bytes)).leftOut, []);
  }

  /** Waits until this node knows that another one hosts the orders and the chat too. */
  async awaitHost(nodeId: string): Promise<void> {
    for (const name of ["workflow-order", "chat-support", "chats-support", "workflow-support"]) {
      await this.system.resolve(`system/entities/${name}`, { nodeId, ...PATIENT });
    }
  }

  nodeId(): string {
    return this.system.nodeId;
  }

  /** The steps of orders and reports, and the jobs, that this process has run. */
  calls(): string[] {
    return this.#calls;
  }

  leave(): Promise<void> {
    return this.system.shutdown();
  }

  async #beginOrder(id: string): Promise<void> {
    const order = this.#app.order.at(id);
    await order.start(1);
    await order.send("change");
    await eventually(async () => {
      const { round, state } = await order.status();
      return round === 2 && state === "waiting";
    }, PATIENT);
  }

  /** The last question cuts the history, and so stores a summary. */
  async #fillChat(): Promise<void> {
    const conversation = this.#app.support.at("ann", "1");
    for (const text of ["a", "b", "c", "d"]) await conversation.send(text);
    const answer = await conversation.send("e");
    await conversation.update(answer.id, { metadata: { rating: 2 } });
    await conversation.append(["kept", "removed"].map((text) => (
      { id: text, role: "assistant", parts: [{ type: "text", text }] }
    )));
    await conversation.remove("removed");
    await conversation.rename("Late parcel");
  }

  async #joinLine(id: string): Promise<void> {
    await this.#app.ask.at(id).start();
    await this.#untilInLine(id);
  }

  async #untilInLine(id: string): Promise<void> {
    const isInLine = async () => (await this.#app.ask.at(id).status()).steps[0]?.rateLimit;
    await eventually(isInLine, { ...PATIENT, what: `run "${id}" waits for the rate limit` });
  }

  async #schedule(): Promise<{ state: unknown; timers: unknown[] }> {
    const host = await this.system.resolve("system/entities/workflow-report", PATIENT);
    return await host.asAny().inspect("$pulsing:schedule") ?? { timers: [] };
  }
}

function declareApp(system: ActorSystem, asksPerHour: number, calls: string[]) {
  const order = pul.workflow("order", async (run: WorkflowContext, round: number) => {
    await run.step("charge", () => calls.push(`${run.id} charge ${round}`), { key: "card" });
    const { name, value } = await run.waitFor(["change", "ship"]);
    if (name === "change") return run.continueWith(round + 1);
    await run.step("ship", () => calls.push(`${run.id} ship`), { key: `${value}` });
    return value;
  }, { system });
  pul.workflow("report", async (run) => {
    await run.step("write", () => calls.push(`report ${run.plannedAt!.toISOString()}`));
  }, { system, schedule: { cron: "* * * * * *", timeZone: "Europe/Berlin" } });
  const rateLimit = pul.rateLimit("api", { count: asksPerHour, perMs: HOUR_MS, system });
  const ask = pul.workflow("ask", (run) => run.step("ask", () => {}, { rateLimit }), { system });
  const support = chat("support", (_run, { summary, uiMessages }) => {
    const texts = uiMessages.map(textOf);
    return texts.at(-1) === "recall" ? `${summary}: ${texts}` : `re ${texts.at(-1)}`;
  }, {
    system,
    maxHistory: 6,
    summarize: (_run, { summary = "cut", messages }) => `${summary} ${messages.length}`,
  });
  return { order, ask, support };
}

function textOf({ parts }: { parts: readonly object[] }): string {
  return parts.map((part) => "text" in part ? part.text : "").join("");
}

function visit(seeds: string[]): Promise<ActorSystem> {
  return pul.actorSystem({ seeds, logger: pul.silentLogger, joinTimeoutMs: PATIENT.timeoutMs });
}
