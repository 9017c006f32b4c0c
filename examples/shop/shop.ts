/**
 * A small shop with made-up customers, to have something to look at.
 *
 * Its made-up data stays in memory, whatever the node's `storage` is.
 *
 * ```sh
 * deno task pulsing run examples/shop/shop.ts
 * deno task pulsing dashboard --allow-calls
 * deno task pulsing workflow refund order-0 --send approval --value true
 * ```
 *
 * @module
 */

import * as pul from "@pulsing/core";
import { setTimeout as sleep } from "node:timers/promises";

const service = (name: string) => pul.resolve(name, { timeoutMs: 5_000 });

const Account = pul.entity(
  class Account {
    state = { orders: 0, lastItem: "" };
    note(item: string) {
      this.state = { orders: this.state.orders + 1, lastItem: item };
    }
  },
  { name: "Account", backend: "memory", idleMs: 2_000 },
);

const Refund = pul.workflow("refund", async (run, cents: number) => {
  await run.step("look up", () => sleep(400));
  if (cents > 5_000 && !await run.waitFor("approval", { timeoutMs: 600_000 })) return "declined";
  await run.step("pay", async ({ attempt }) => {
    await sleep(600);
    if (cents === 1_300) throw new pul.PulsingBusinessError("closed", "The account is closed");
    if (attempt < 3) throw new Error("The bank does not answer");
  }, { minBackoffMs: 300 });
  await run.sleep("cool off", { afterMs: 3_000 });
  await run.step("write", () => sleep(900));
  return "paid";
}, { version: 1, backend: "memory", keepMs: 600_000 });

class StockActor {
  async reserve(item: string): Promise<void> {
    await sleep(2 + 4 * Math.random());
    if (item === "saffron") throw new pul.PulsingBusinessError("sold-out", `${item} is sold out`);
  }
}

class PaymentsActor {
  async charge(_customer: string): Promise<void> {
    await sleep(5 + 20 * Math.random());
  }
}

class CheckoutActor {
  readonly #receipts = pul.queue.write("receipts", {
    backend: "memory",
    retention: { maxAgeMs: 600_000 },
  });
  readonly #orders = pul.topic.write("orders");

  async onStart(): Promise<void> {
    await Promise.all([this.#receipts, this.#orders]);
  }

  async order(customer: string, item: string): Promise<string> {
    await (await service("stock")).reserve(item);
    await (await service("payments")).charge(customer);
    await Account.at(customer).note(item);
    await (await this.#receipts).put({ id: customer, item });
    await (await this.#orders).publish({ customer, item });
    return `${item} is on its way to ${customer}`;
  }
}

class MailerActor {
  #worker: pul.QueueWorker | undefined;

  async onStart(): Promise<void> {
    this.#worker = await pul.queue.work<{ id: string }>("receipts", async ({ id }) => {
      await sleep(250);
      if (id === "customer-13") throw new Error("the address does not exist");
    }, { backend: "memory", group: "mailers", concurrency: 8, attempts: 1 });
  }

  async onStop(): Promise<void> {
    await this.#worker?.close();
  }
}

class CustomersActor {
  #visits = 0;

  onStart(): void {
    pul.context().delayed(100).visit();
  }

  async visit(): Promise<void> {
    const visit = this.#visits++;
    pul.context().delayed(35 + 15 * Math.sin(visit / 100)).visit();
    const order = [`customer-${visit % 300}`, visit % 40 === 0 ? "saffron" : "tea"];
    await service("checkout").then((checkout) => checkout.order(...order)).catch(() => {}); // gives up
    if (visit % 200 > 0) return;
    const cents = [9_900, 450, 1_300, 2_000][visit / 200 % 4] ?? 0;
    await Refund.at(`order-${visit}`).start(cents).catch(() => {});
  }
}

export const Stock: pul.RemoteClass<typeof StockActor> = pul.remote(StockActor, { name: "Stock" });
export const Payments: pul.RemoteClass<typeof PaymentsActor> = pul.remote(PaymentsActor, {
  name: "Payments",
  concurrency: "sequential",
});
export const Checkout: pul.RemoteClass<typeof CheckoutActor> = pul.remote(CheckoutActor, {
  name: "Checkout",
});
export const Mailer: pul.RemoteClass<typeof MailerActor> = pul.remote(MailerActor, {
  name: "Mailer",
});
export const Customers: pul.RemoteClass<typeof CustomersActor> = pul.remote(CustomersActor, {
  name: "Customers",
});
