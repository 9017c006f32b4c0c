/** An actor that fails where it is told to. Workers import this module. */

import * as pul from "../../../mod.ts";

export type Flaw = "constructor" | "onStart" | "metadata" | "business" | "own stop" | "none";

export function breakDown(): never {
  throw new RangeError("broken", { cause: () => "no codec takes a function" });
}

export function refuse(): never {
  throw new pul.PulsingBusinessError(402, "declined");
}

class FlawedActor {
  readonly #flaw: Flaw;

  constructor(flaw: Flaw = "none") {
    this.#flaw = flaw;
    if (flaw === "constructor") breakDown();
  }
  onStart(): void {
    if (this.#flaw === "onStart") breakDown();
    if (this.#flaw === "business") refuse();
    if (this.#flaw === "own stop") pul.context().stop();
  }
  metadata(): Record<string, string> {
    if (this.#flaw === "metadata") breakDown();
    return {};
  }
  ping(): void {}
  fail(): void {
    breakDown();
  }
  /** Ends the thread. */
  crash(): void {
    setTimeout(breakDown);
  }
  /** Spawns another one in this thread, and lets it fail if it starts. */
  async spawnAndFail(options: pul.ClassSpawnOptions<[Flaw]>): Promise<void> {
    const { system } = pul.context();
    await Flawed.spawn({ ...options, system }).then((other) => other.fail()).catch(() => {});
  }
  async failChild(): Promise<void> {
    const context = pul.context();
    const child = await context.spawn(Flawed, { ...NO_RESTART, name: "child" });
    await child.fail().catch(() => {});
  }
  listen(): void {
    pul.context().system.onFailure(() => {});
  }
}

export const Flawed: pul.RemoteClass<typeof FlawedActor> = pul.remote(FlawedActor, {
  name: "Flawed",
  module: import.meta.url,
});

export const NO_RESTART: pul.SupervisionOptions = { restartPolicy: "on-failure", maxRestarts: 0 };
export const ONE_RESTART: pul.SupervisionOptions = {
  restartPolicy: "on-failure",
  maxRestarts: 1,
  minBackoffMs: 0,
};
