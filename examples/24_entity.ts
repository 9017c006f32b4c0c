/**
 * How to keep stored state for each key, in an entity that outlives its node.
 *
 * @module
 */

// deno-lint-ignore-file no-console -- an example shows its output

import * as pul from "@pulsing/core";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";

const Cart = pul.entity(
  class Cart {
    state = { items: [] as string[] }; // stored before each answer

    add(...items: string[]) {
      this.state.items.push(...items);
      if (this.state.items.length > 3) throw new pul.PulsingBusinessError("full", "Cart is full");
      return this.state.items.length;
    }
    items() {
      return this.state.items;
    }
  },
  { name: "Cart" },
);

using cleanup = new DisposableStack();
const folder = mkdtempSync(`${tmpdir()}/carts-`);
cleanup.defer(() => rmSync(folder, { recursive: true }));
const storage = `sqlite:${folder}`; // several machines share "postgresql://…" instead

// Nothing is spawned: the first call to a key creates its entity.
await pul.init({ storage });
console.log("ann has", await Cart.at("ann").add("tea", "cup"));
console.log("bob has", await Cart.at("bob").add("pot"));

// If a call throws, its changes to the state are undone.
console.log("refused:", await Cart.at("ann").add("jar", "spoon").catch((error) => error.code));
await pul.shutdown();

// A new node finds the state in the storage.
await pul.init({ storage });
for await (const key of Cart.keys()) {
  console.log(`after the restart, ${key} has`, (await Cart.at(key).items()).join(" and "));
}
await pul.shutdown();
