/** A node with a counter on SQLite. Today and the releases run this file. */

import type { ActorSystem } from "../../../mod.ts";
import { pul, startSystem } from "./package.ts";

class Counter {
  state = { count: 0 };
  add(step: number) {
    return this.state.count += step;
  }
}

export async function start(
  storagePath: string,
): Promise<{ system: ActorSystem; add(step: number): Promise<number> }> {
  const system = await startSystem();
  const counter = pul.entity(Counter, { system, backend: "sqlite", storagePath }).at("a");
  return { system, add: (step) => counter.add(step) };
}
