/** An order goes from the shop to the stock, to a packer in a worker, and into a queue. */

import * as pul from "../../../mod.ts";

const WAIT = { timeoutMs: 30_000 };

class PlainShop {
  async order(item: string): Promise<void> {
    if (item === "") throw new pul.PulsingBusinessError("empty", "Name an item");
    await (await Stock.resolve("stock", WAIT)).take(item);
  }
  shipped(): void {}
}

class PlainStock {
  async take(item: string): Promise<void> {
    await (await Packer.resolve("packer", WAIT)).pack(item);
  }
}

class PlainPacker {
  async pack(item: string): Promise<void> {
    await using parcels = await pul.queue.write("parcels");
    await parcels.put({ id: item });
  }
}

export const Shop: pul.RemoteClass<typeof PlainShop> = pul.remote(PlainShop, { name: "Shop" });
export const Stock: pul.RemoteClass<typeof PlainStock> = pul.remote(PlainStock, { name: "Stock" });
export const Packer: pul.RemoteClass<typeof PlainPacker> = pul.remote(PlainPacker, {
  name: "Packer",
  module: import.meta.url,
});
