/** A node that takes commands as JSON lines on its standard input, and ends when that closes. */

import process from "node:process";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import * as pul from "../../../mod.ts";

class Service {
  take(_value?: unknown): void {}

  async *ticks(): AsyncGenerator<number> {
    for (let tick = 0;; tick++) yield await sleep(20, tick);
  }
}

/** What a node has seen. */
export interface Report {
  readonly addr: string | undefined;
  readonly warnings: readonly string[];
  /** For each death: how long before it the last stream item of that member came, if any did. */
  readonly deaths: readonly { readonly silentMs?: number }[];
  readonly items: number;
  readonly streamErrors: readonly string[];
}

/** What a check can let a node do. */
export class Commands {
  readonly #warnings: string[] = [];
  readonly #deaths: { silentMs?: number }[] = [];
  readonly #streamErrors: string[] = [];
  readonly #lastItemAt = new Map<unknown, number>();
  #items = 0;
  #system!: pul.ActorSystem;

  /** @param idStart The first 32 bits of the node id, which decide between two dials. */
  async start(name: string, options: pul.InitOptions, idStart: number): Promise<void> {
    const logger: pul.Logger = {
      ...pul.silentLogger,
      warn: (message, fields) => {
        if (message === "member is dead") this.#noteDeath(fields?.nodeId);
        else this.#warnings.push(message);
      },
    };
    const first = [idStart];
    const random = { next: () => first.pop() ?? pul.systemRandom.next() };
    this.#system = await pul.init({ ...options, logger, random });
    for (const one of [name, `${name}-bulk`]) await this.#system.spawnClass(Service, { name: one });
  }

  /** Makes calls one after the other, and fails with the first error; returns the longest time. */
  async call(name: string, count: number, pauseMs: number): Promise<number> {
    const service = (await this.#find(name)).asType(Service);
    let longestMs = 0;
    for (let call = 0; call < count; call++) {
      const start = performance.now();
      await service.take();
      longestMs = Math.max(longestMs, performance.now() - start);
      if (pauseMs > 0) await sleep(pauseMs);
    }
    return Math.round(longestMs);
  }

  /** Sends one large message to the second actor of a node; returns how long that took. */
  async send(name: string, bytes: number): Promise<number> {
    const service = (await this.#find(`${name}-bulk`)).asType(Service);
    const start = performance.now();
    await service.take(new Uint8Array(bytes));
    return Math.round(performance.now() - start);
  }

  /** Reads a stream in the background, and opens it again when it fails. */
  async read(name: string): Promise<void> {
    const ref = await this.#find(name);
    void this.#read(ref.asType(Service), ref.nodeId);
  }

  report(): Report {
    const [warnings, deaths, streamErrors] = [this.#warnings, this.#deaths, this.#streamErrors];
    return { addr: this.#system.addr, warnings, deaths, streamErrors, items: this.#items };
  }

  async #read(service: pul.ActorProxy<Service>, nodeId: unknown): Promise<void> {
    for (let tries = 0; tries < 2_000; tries++) {
      const before = this.#items;
      try {
        for await (const _ of service.ticks()) {
          this.#items++;
          this.#lastItemAt.set(nodeId, performance.now());
        }
      } catch (error) {
        if (this.#items > before) this.#streamErrors.push(String(error));
      }
      await sleep(50);
    }
  }

  #find(name: string): Promise<pul.ActorRef> {
    return this.#system.resolve(name, { timeoutMs: 20_000 });
  }

  #noteDeath(nodeId: unknown): void {
    const at = this.#lastItemAt.get(nodeId);
    this.#deaths.push(at === undefined ? {} : { silentMs: Math.round(performance.now() - at) });
  }
}

const commands = new Commands();
for await (const line of createInterface({ input: process.stdin })) {
  const { id, name, args }: { id: number; name: keyof Commands; args: unknown[] } = JSON.parse(
    line,
  );
  Promise.resolve().then(() => Reflect.apply(commands[name], commands, args))
    .then((value) => ({ id, value }), (error) => ({ id, error: String(error) }))
    .then((answer) => process.stdout.write(`${JSON.stringify(answer)}\n`));
}
process.exit();
