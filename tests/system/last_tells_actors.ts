/** Actors that send and count tells, in any thread. */

import { writeFile } from "node:fs/promises";
import * as pul from "../../mod.ts";

const module = import.meta.url;

/** Writes its count to a file, which can still be read when its node has shut down. */
class TallyActor {
  #count = 0;
  readonly #report: string;
  constructor(report: string) {
    this.#report = report;
  }
  note(_load?: Uint8Array): void {
    this.#count++;
  }
  async onStop(): Promise<void> {
    await writeFile(this.#report, String(this.#count));
  }
}

class TellerActor {
  #finish: (() => Promise<void>) | undefined;
  #last: pul.ActorProxy<TallyActor> | undefined;
  /** Tells until a tell is refused, and returns how many were accepted. */
  async untilRefused(tally: pul.ActorProxy<TallyActor>): Promise<number> {
    for (let accepted = 0; accepted < 100_000; accepted++) {
      const isRefused = await pul.tell(tally).note().then(() => false, () => true);
      if (isRefused) return accepted;
      await new Promise((resolve) => setTimeout(resolve, 0));
    }
    throw new Error("no tell was refused");
  }
  /** Goes on telling after its answer, and writes how many tells were accepted at its stop. */
  inBackground(tally: pul.ActorProxy<TallyActor>, report: string): void {
    let accepted = 0;
    const send = () => pul.tell(tally).note().then(() => accepted++, () => {});
    const timer = setInterval(send, 0);
    this.#finish = async () => {
      clearInterval(timer);
      await writeFile(report, String(accepted));
    };
  }
  /** Sends large tells, and does not wait for them. */
  burst(tally: pul.ActorProxy<TallyActor>, count: number): void {
    for (let sent = 0; sent < count; sent++) void pul.tell(tally).note(new Uint8Array(4_000_000));
  }
  /** Tells several entities, after a pause in which its node begins to shut down. */
  async tellEntities(count: number): Promise<void> {
    await new Promise((resolve) => setTimeout(resolve, 200));
    const entities = pul.entity<new () => { note(): void }>("Noted");
    for (let key = 0; key < count; key++) await pul.tell(entities.at(String(key))).note();
  }
  burstAtStop(tally: pul.ActorProxy<TallyActor>): void {
    this.#last = tally;
  }
  async onStop(): Promise<void> {
    if (this.#last !== undefined) this.burst(this.#last, 3);
    await this.#finish?.();
  }
}

export const Tally: pul.RemoteClass<typeof TallyActor> = pul.remote(TallyActor, { module });
export const Teller: pul.RemoteClass<typeof TellerActor> = pul.remote(TellerActor, { module });
