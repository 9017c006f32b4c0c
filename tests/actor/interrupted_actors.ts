/** The actors of `interrupted_script.ts`. */

import * as pul from "../../mod.ts";

class Waiter {
  /** Ends only when its caller gives up. */
  wait(): Promise<void> {
    const { signal } = pul.context();
    return new Promise((resolve) => signal.addEventListener("abort", () => resolve()));
  }
  async *follow(): AsyncGenerator<void> {
    yield await this.wait();
  }
  ping(): void {}
}

const module = import.meta.url;
export const Slow: pul.RemoteClass<typeof Waiter> = pul.remote(Waiter, { module });
const SlowEntity = pul.entity(class SlowEntity extends Waiter {}, { name: "SlowEntity" });

interface Callees {
  readonly slow: { wait(): Promise<void>; follow(): AsyncIterable<void> };
  readonly pool?: { wait(): Promise<void> };
  readonly farOff: { leave(what: string, callees: Callees): Promise<void> };
}

/** Code that a method begins and does not await. */
export const LEFT_BEHIND: Record<string, (callees: Callees) => unknown> = {
  "a pool": ({ pool }) => pool?.wait(),
  "an entity": () => SlowEntity.at("a").wait(),
  "a then": ({ slow }) => slow.wait().then(() => {}),
  "a helper": async ({ slow }) => void await slow.wait(),
  "a loop": ({ slow }) => Array.fromAsync(slow.follow()),
  "keepTrying": ({ slow }) => pul.keepTrying(() => slow.wait()),
  "a call of a call": ({ slow, farOff }) => farOff.leave("a helper", { slow, farOff }),
};

class Leaver extends Waiter {
  #left = Promise.withResolvers<void>();
  async leave(what: string, callees: Callees): Promise<void> {
    LEFT_BEHIND[what]?.(callees);
    this.#left.resolve();
    await this.wait();
  }
  async *leaveInStream(what: string, callees: Callees): AsyncGenerator<void> {
    yield await this.leave(what, callees);
  }
  async hasLeft(): Promise<void> {
    await this.#left.promise;
    this.#left = Promise.withResolvers();
  }
  fail(): void {
    throw new Error("boom");
  }
}

export const Forgetful: pul.RemoteClass<typeof Leaver> = pul.remote(Leaver, { module });
