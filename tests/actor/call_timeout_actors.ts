/** An actor that takes the time that it is told; workers import this module. */

import * as pul from "../../mod.ts";

const pause = (ms: number) =>
  new Promise<void>((resolve) => {
    const timer = setTimeout(resolve, ms);
    pul.context().signal.addEventListener("abort", () => {
      clearTimeout(timer);
      resolve();
    });
  });

export class Patient {
  async rest(ms: number): Promise<string> {
    await pause(ms);
    return "rested";
  }
  async openLate(ms: number): Promise<AsyncIterable<number>> {
    await pause(ms);
    return this.items(1, 1);
  }
  async *items(count: number, everyMs: number): AsyncGenerator<number> {
    for (let n = 0; n < count; n++) {
      await pause(everyMs);
      yield n;
    }
  }
  async ask(other: pul.ActorProxy<Patient>, ms: number): Promise<string> {
    return await other.rest(ms);
  }
}

pul.remote(Patient, { module: import.meta.url, name: "TimeoutPatient" });
