import * as pul from "@pulsing/core";
import { account } from "./account.ts";
import type { Mistakes } from "./mistakes.ts";

export const CUSTOMERS: readonly string[] = ["ann", "bob"];

/** A read model: the balances of all customers, without a call to their accounts. */
export class Overview {
  readonly #balances = new Map(CUSTOMERS.map((name) => [name, 100]));
  readonly #mistakes: Mistakes;

  constructor(mistakes: Mistakes) {
    this.#mistakes = mistakes;
  }

  async onStart(): Promise<void> {
    const reader = await pul.topic.read<{ account: string; amount: number }>("bookings");
    reader.onMessage(({ account, amount }) => {
      this.#balances.set(account, (this.#balances.get(account) ?? 100) + amount);
    });
    await reader.start();
    if (!this.#mistakes.has("trusts the topic")) setInterval(() => this.#catchUp(), 10_000);
  }

  balanceOf(name: string): number | undefined {
    return this.#balances.get(name);
  }

  #catchUp(): void {
    for (const name of CUSTOMERS) {
      account(name).read().then((balance) => this.#balances.set(name, balance), () => {});
    }
  }
}
