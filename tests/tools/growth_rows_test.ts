/** The rows of `deno task bench growth` at a tiny size, so that they keep up with the library. */

import assert from "node:assert/strict";
import { Population } from "../../bench/growth/population.ts";
import { Stage } from "../../bench/growth/row.ts";
import { ROWS } from "../../bench/growth/rows.ts";
import { test } from "../harness.ts";
import { temporaryFolder } from "./temporary_folder.ts";

for (const [name, row] of Object.entries(ROWS)) {
  test(`the growth bench adds, uses and removes things of the row "${name}"`, async () => {
    await using folder = await temporaryFolder();
    await using stage = new Stage(folder.path);
    const population = new Population(await row.open(stage));
    await population.grow(1);
    await population.churn(2);
    const costs = await population.measure(2, 2); // the row checks each operation
    assert.ok(Object.values(costs).every(Number.isFinite));
  });
}
