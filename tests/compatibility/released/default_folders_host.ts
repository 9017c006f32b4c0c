/** An app without the option `storage`. Today and the last release run this file. */

import process from "node:process";
import type { InitOptions } from "../../../mod.ts";
import { pul } from "./package.ts";

class Cart {
  state = { items: [] as string[] };
  add(item: string) {
    this.state.items.push(item);
    return this.state.items;
  }
}

export const start = (): Host => new Host();

export class Host {
  /**
   * Adds an item to a cart, starts a run and puts a job. Returns all that is stored then.
   *
   * @param ofCart The options of the class.
   * @param ofQueue The options of the queue.
   */
  async shop(item: string, options: InitOptions, ofCart: object, ofQueue: object): Promise<object> {
    await using system = await pul.actorSystem({ logger: pul.silentLogger, ...options });
    const carts = pul.entity(Cart, { system, ...ofCart as { name: string } });
    const orders = pul.workflow("order", (run) => run.step("buy", () => item), { system });
    await orders.at(item).start();
    await (await system.queue.write("mails", { numBuckets: 1, ...ofQueue })).put({ item });
    const ids = await Array.fromAsync(orders.keys());
    return {
      cart: await carts.at("ann").add(item),
      orders: await Promise.all(ids.map((id) => orders.at(id).result())),
      mails: (await (await system.queue.read("mails")).get()).map(({ item }) => item),
    };
  }

  enter(directory: string): void {
    process.chdir(directory);
  }
}
