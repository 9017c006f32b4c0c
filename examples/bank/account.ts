import * as pul from "@pulsing/core";
import { type Files, Journal } from "./journal.ts";
import type { Mistakes } from "./mistakes.ts";

export class Account {
  balance = 100;
  readonly #keys = new Set<string>();
  readonly #name: string;
  readonly #journal: Journal<{ key: string; amount: number }>;
  readonly #mistakes: Mistakes;

  constructor(name: string, files: Files, mistakes: Mistakes) {
    this.#name = name;
    this.#journal = new Journal(files, name);
    this.#mistakes = mistakes;
  }

  async onStart(): Promise<void> {
    for (const { key, amount } of await this.#journal.entries()) this.#apply(key, amount);
  }

  async book(key: string, amount: number): Promise<void> {
    if (!this.#mistakes.has("no key check") && this.#keys.has(key)) return;
    if (!this.#mistakes.has("state in memory")) await this.#journal.add({ key, amount });
    this.#apply(key, amount);
    const bookings = await pul.topic.write("bookings");
    void bookings.publish({ account: this.#name, key, amount });
  }

  async payInterest(day: number): Promise<void> {
    const payer = this.#mistakes.has("trusts the leader") ? pul.context().caller?.nodeId : "bank";
    await this.book(`day ${day} by ${payer}`, 1);
  }

  read(): number {
    return this.balance;
  }

  #apply(key: string, amount: number): void {
    this.#keys.add(key);
    this.balance += amount;
  }
}
pul.remote(Account, { concurrency: "sequential" });

/** The account with a name, wherever it runs. Calls give up after a second. */
export function account(name: string): pul.ActorProxy<Account> {
  return pul.getSystem().resolving().lazy(name).asType(Account).$with({ timeoutMs: 1_000 });
}

/** Repeats a call until it succeeds. */
export async function retry(call: () => Promise<void>): Promise<void> {
  while (!await call().then(() => true, () => false)) {
    await new Promise((resolve) => setTimeout(resolve, 1_000));
  }
}
