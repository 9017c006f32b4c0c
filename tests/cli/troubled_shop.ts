/** The actors, jobs and workflows of `troubled_cluster.ts`. The comments give the answers. */

import * as pul from "../../mod.ts";

const NAMES = [
  ["accounts", "catalog", "reviews", "search", "coupons", "storefront"],
  ["baskets", "invoices", "returns", "shipping", "stock", "loyalty"],
  ["addresses", "currency", "prices", "ratings", "taxes", "banners"],
];

const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));
const never = new Promise<never>(() => {});

class Service {
  readonly #name: string;
  readonly #kept: unknown[] = [];

  constructor(name: string) {
    this.#name = name;
  }
  async find(): Promise<void> {
    await sleep(5);
  }
  async convert(): Promise<void> {
    await sleep(2);
  }
  summary(): void {
    // The blocked loop. It waits instead of computing, which spares the machine.
    if (this.#name === "returns") Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 700);
  }
  async *changes(): AsyncGenerator<number> {
    for (let change = 0;; change++, await sleep(200)) yield change;
  }
  async refresh(name: string): Promise<void> {
    const changes = (await serviceAt(name)).changes()[Symbol.asyncIterator]();
    await changes.next();
    if (name !== "ratings") await changes.return?.();
    else if (this.#kept.push(changes) > 2_000) await changes.return?.(); // the leaking stream
  }
  async reserve(order: string): Promise<void> {
    await (order === "order-3" ? never : sleep(50)); // the stuck workflow waits for this
  }
}

function serviceAt(name: string): Promise<pul.ActorProxy<Service>> {
  return pul.getSystem().resolve(name, { timeoutMs: 300_000 }).then((ref) => ref.asType(Service));
}

/** Does something again and again. A failure is one more thing for the log. */
function every(ms: number, work: (turn: number) => Promise<unknown>): void {
  let turn = 0;
  const next = () => work(turn++).catch(() => {}).then(() => setTimeout(next, ms));
  void next();
}

/** The node that dies. It resolves when the others know what it has. */
export async function openLastNode(system: pul.ActorSystem): Promise<void> {
  const visits = await system.queue.write("visits", { numBuckets: 32 });
  await visits.put(Array.from({ length: 400 }, (_, id) => ({ id })));
  await system.spawnClass(Service, { name: "wishlists", args: ["wishlists"] });
  await sleep(5_000);
}

/** Starts the part of the shop that one of the three other nodes has. */
export async function openShop(system: pul.ActorSystem, index: number): Promise<void> {
  for (const name of NAMES[index]!) await system.spawnClass(Service, { name, args: [name] });
  const fulfil = pul.workflow("fulfil", async (run, order: string) => {
    await run.step("check", async () => await (await serviceAt("accounts")).find());
    await run.step("hold", async () => await (await serviceAt("stock")).reserve(order));
    await run.sleep("pack", { afterMs: 3_000 });
  }, { backend: "memory", keepMs: 30_000 });
  if (index === 2) {
    for (const queue of ["receipts", "labels"]) {
      await system.queue.write(queue, { numBuckets: 2 });
      await system.queue.work<{ id: number }>(queue, async ({ id }) => {
        await sleep(100);
        if (queue === "labels" && id % 2 === 0) throw new Error("no postcode"); // the failing jobs
      }, { attempts: 1 });
    }
  }
  if (index !== 0) return;

  const all = await Promise.all(NAMES.flat().map(serviceAt));
  const [currency, storefront] = await Promise.all(["currency", "storefront"].map(serviceAt));
  every(100, (turn) => all[turn % all.length]!.find());
  every(200, (turn) => all[turn % all.length]!.summary());
  every(200, () => Promise.all(Array.from({ length: 25 }, () => currency!.convert()))); // the hot actor
  every(300, (turn) => storefront!.refresh(["prices", "ratings", "banners"][turn % 3]!));
  for (const queue of ["receipts", "labels"]) {
    const writer = await system.queue.write(queue, { numBuckets: 2 });
    every(2_000, (id) => writer.put({ id }));
  }
  for (let id = 0; id < 5; id++) await fulfil.at(`order-${id}`).start(`order-${id}`);
  every(5_000, (turn) => fulfil.at(`order-${turn + 5}`).start(`order-${turn + 5}`));
}
