/**
 * An actor that one node has for the others. Nodes of today and of the release run this same file.
 *
 * @module
 */

import type { ActorProxy, ActorRef, AnyProxy } from "../../../mod.ts";
import { pul } from "./package.ts";

/** Does what it is asked to by a node that checks the result. */
export class Peer {
  readonly #heard = new Map<string, unknown[]>();

  echo(value: unknown): unknown {
    return value;
  }
  async echoLater(value: unknown): Promise<unknown> {
    await pause();
    return value;
  }
  refuse(): never {
    throw new pul.PulsingBusinessError(402, "no", { left: 3 });
  }
  fail(): never {
    throw new TypeError("broken", { cause: new Error("deep") });
  }
  async *count(n: number): AsyncGenerator<number> {
    for (let i = 0; i < n; i++) yield await Promise.resolve(i);
  }
  async *countSlowly(n: number): AsyncGenerator<number> {
    for await (const i of this.count(n)) {
      await pause();
      yield i;
    }
  }
  /** Passes on what another actor counts. */
  async *relay(other: ActorProxy<Peer>, n: number): AsyncGenerator<number> {
    yield* other.countSlowly(n);
  }
  async sum(numbers: AsyncIterable<number>): Promise<number> {
    let sum = 0;
    for await (const n of numbers) sum += n;
    return sum;
  }
  /** Calls an actor that it was given. */
  async callBack(other: AnyProxy, value: unknown): Promise<unknown> {
    return await other.echo?.(value);
  }
  /** The path of the actor that calls. */
  traceId(): string {
    return pul.context().traceparent.slice(3, 35);
  }
  async traceIdOf(other: ActorProxy<Peer>, options: { traceparent: string }): Promise<string> {
    return await other.$with(options).traceId();
  }
  callerPath(): string | undefined {
    return pul.context().caller?.path;
  }
  /** Asks another actor who calls it. */
  async seenBy(other: ActorProxy<Peer>): Promise<string | undefined> {
    return await other.callerPath();
  }
  timeLeft(): number | undefined {
    return pul.context().deadlineMs;
  }
  /** Waits until the caller gives up, and notes it. */
  async wait(what: string): Promise<void> {
    const { signal } = pul.context();
    await new Promise((resolve) => signal.addEventListener("abort", resolve));
    this.#note(what, signal.aborted);
  }
  /** Starts an actor that ends with the first message. */
  async child(): Promise<ActorRef> {
    const receive = (message: unknown) => {
      throw new RangeError(`${message}`);
    };
    const options = { restartPolicy: "on-failure", maxRestarts: 0 } as const;
    return await pul.context().spawn(() => ({ receive }), options);
  }

  /** Reads records of a queue for a group of their own. */
  async read(queue: string, count: number): Promise<unknown[]> {
    const records: unknown[] = [];
    await using reader = await pul.context().system.queue.read(queue, { group: "peers" });
    while (records.length < count) records.push(...await reader.get({ wait: true }));
    await reader.commit();
    return records;
  }
  /** Begins to read a topic. */
  async listen(topic: string): Promise<void> {
    const reader = await pul.context().system.topic.read(topic);
    reader.onMessage((message) => this.#note(topic, message));
    await reader.start();
  }
  /** What it has heard of a topic, or noted itself. */
  heard(topic: string): unknown[] {
    return this.#heard.get(topic) ?? [];
  }

  #note(topic: string, message: unknown): void {
    this.#heard.set(topic, [...this.heard(topic), message]);
  }
}

async function pause(): Promise<void> {
  await new Promise((resolve) => setTimeout(resolve, 10));
}

/** Nodes of both versions can spawn it on each other. */
pul.remote(Peer, { name: "ReleasePeer" });
