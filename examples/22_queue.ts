/**
 * How to write to a queue, and how to read from it alone or as a group that shares the work.
 *
 * @module
 */

// deno-lint-ignore-file no-console -- an example shows its output

import * as pul from "@pulsing/core";

interface Order {
  readonly customer: string;
  readonly item: string;
}

const node = { addr: "127.0.0.1:0", storage: "memory" }; // "sqlite:./data" survives a restart
await using one = await pul.actorSystem(node);
await using two = await pul.actorSystem({ ...node, seeds: [one.addr ?? ""] });

// All orders of one customer go to the same bucket, so they stay in order.
await using writer = await one.queue.write<Order>("orders", { bucketColumn: "customer" });
const [first] = await writer.put([
  { customer: "ann", item: "tea" },
  { customer: "ann", item: "cup" },
  { customer: "bob", item: "pot" },
]);
console.log("the first is in bucket", first?.bucketId, "at", first?.offset);

// Any node can read. Without a group, each reader gets all records from the beginning.
await using reader = await two.queue.read<Order>("orders");
const orders = await readOrders(reader, 3);
console.log("ann:", orders.filter(({ customer }) => customer === "ann").map(({ item }) => item));

// The next reader of a group continues after the last commit.
const shipping = await two.queue.read<Order>("orders", { group: "shipping" });
console.log("to ship:", (await readOrders(shipping, 3)).length);
await shipping.commit();
await shipping.close();
await using next = await one.queue.read<Order>("orders", { group: "shipping" });
const waiting = next.get({ wait: true });
await writer.put({ customer: "cy", item: "jar" });
console.log("then:", (await waiting).map(({ item }) => item));
await next.commit();

// A queue cannot be opened with other options than it has.
const other = one.queue.write("orders", { bucketColumn: "customer", numBuckets: 8 });
console.log(await other.catch((error) => error.message));

/** One `get` may return only some of the records. */
async function readOrders(from: pul.QueueReader<Order>, count: number): Promise<Order[]> {
  const found: Order[] = [];
  while (found.length < count) found.push(...await from.get({ wait: true }));
  return found;
}
