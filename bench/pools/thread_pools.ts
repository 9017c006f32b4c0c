/** `piscina` or `tinypool`, with a fixed number of threads and otherwise their defaults. */

import { obey } from "../workflows/commands.ts";
import type { Item } from "./item.ts";
import { load, type VERSIONS } from "./packages.ts";
import { type MapItems, mapWithCallers, workload } from "./workload.ts";

/** Keeps the pool's own queue filled, with as many items as `$map` may read ahead. */
const CALLERS_PER_THREAD = 16;

let map: MapItems;

await obey({
  ...workload((items, onResult) => map(items, onResult)),
  open(size: number, name: keyof typeof VERSIONS) {
    const { Piscina, Tinypool } = load(name);
    const pool = new (Piscina ?? Tinypool)({
      filename: new URL("item.ts", import.meta.url).href,
      name: "compute",
      minThreads: size,
      maxThreads: size,
    });
    const call = (item: Item) => pool.run(item);
    map = mapWithCallers(Array.from({ length: size * CALLERS_PER_THREAD }, () => call));
  },
});
