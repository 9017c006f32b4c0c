/** An actor whose restart lasts until a test ends it. Workers import this module. */

import * as pul from "../../mod.ts";

/** Holds the starts of a replica while it is closed. */
export class Gate {
  #opened: PromiseWithResolvers<void> | undefined;
  close(): void {
    this.#opened = Promise.withResolvers();
  }
  open(): void {
    this.#opened?.resolve();
  }
  async pass(): Promise<void> {
    await this.#opened?.promise;
  }
}

/** Answers with its number. */
export class Replica {
  readonly #number: number;
  readonly #gate: pul.ActorProxy<Gate> | undefined;
  constructor(number: number, gate?: pul.ActorProxy<Gate>) {
    this.#number = number;
    this.#gate = gate;
  }
  async onStart(): Promise<void> {
    await this.#gate?.pass();
  }
  fail(): void {
    throw new Error("out of memory");
  }
  number(): number {
    return this.#number;
  }
  embed(texts: string[]): number[][] {
    return texts.map(() => [this.#number]);
  }
  /** Calls the name four times from where this actor runs. */
  askOthers(): Promise<number[]> {
    const model = pul.context().system.resolving().lazy("model").asType(Replica);
    return Promise.all([1, 2, 3, 4].map(() => model.number()));
  }
}
pul.remote(Replica, { module: import.meta.url, restartPolicy: "on-failure", minBackoffMs: 0 });
