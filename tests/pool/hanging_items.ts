/** A loop over many items, of which a few never return. */

import assert from "node:assert/strict";
import type * as pul from "../../mod.ts";
import { eventually } from "../harness.ts";
import { range } from "./pool_actors.ts";

/** What the members have. */
export interface Parsing {
  /** Returns the number, unless it is told to hang. */
  parse(n: number, hangs: boolean): number;
}

const HANGING = [3, 4, 300, 650, 999];

/** Maps 1 000 items, of which 5 hang and time out, and checks that all members answer after it. */
export async function mapHangingItems(pool: pul.Pool<Parsing>): Promise<void> {
  const size = pool.$members().length;
  const stuck = new Set<string>();
  const results = pool.$map(range(1_000), async (one, n) => {
    // The others have no timeout, which a loaded machine could reach.
    if (!HANGING.includes(n)) return await one.parse(n, false);
    await assert.rejects(one.$with({ timeoutMs: 300 }).parse(n, true), { kind: "timeout" });
    stuck.add(one.$ref.actorId);
    return "timeout";
  });
  const expected = [...range(1_000)].map((n) => HANGING.includes(n) ? "timeout" : n);
  assert.deepEqual(await Array.fromAsync(results), expected);
  const healthy = () => pool.$members().filter(({ $ref }) => !stuck.has($ref.actorId));
  await eventually(() => healthy().length === size, { timeoutMs: 60_000 });
  for (const one of pool.$members()) assert.equal(await one.parse(1, false), 1);
}
