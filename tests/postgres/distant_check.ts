/** The round trips that users wait for, with the database 10 ms away. `bench distant` has the times. */

import assert from "node:assert/strict";
import * as pul from "../../mod.ts";
import { isLong } from "../tools/test_length.ts";
import { chatRoute, limitedRuns } from "./distant/app.ts";
import { measureBurst } from "./distant/bursts.ts";
import { measureFirstToken } from "./distant/first_token.ts";
import { DistantLine } from "./distant/line.ts";
import { PostgresProcess } from "./server.ts";
import { serverTest as test } from "./storages.ts";

// The chain has 6 requests. A busy machine sends parallel ones late, and they then count as trips.
test("postgres: a first token takes at most 8 round trips, and 20 for 20 users at once", async () => {
  await using server = await PostgresProcess.start();
  await using line = await DistantLine.to(server.url);
  await using system = await pul.actorSystem({ storage: line.url });
  const route = await chatRoute(system);
  await line.learnPolls();
  const alone = await measureFirstToken(line, route, { users: 1, rounds: 5 });
  const together = await measureFirstToken(line, route, { users: 20, rounds: 1 });
  assert.ok(alone.trips <= 8 && together.trips <= 20, JSON.stringify({ alone, together }));
});

if (isLong) {
  test("postgres: 100 runs below their limit take at most 40 round trips, and a free slot 6", async () => {
    await using server = await PostgresProcess.start();
    await using line = await DistantLine.to(server.url);
    await using system = await pul.actorSystem({ storage: line.url });
    const runOnce = await limitedRuns(system);
    await line.learnPolls();
    const below = await measureBurst(line, runOnce, { limit: "per-user", runs: 100, rounds: 3 });
    const queued = await measureBurst(line, runOnce, { limit: "single", runs: 12, rounds: 1 });
    assert.ok(
      below.trips <= 40 && queued.tripsBetweenSteps <= 6,
      JSON.stringify({ below, queued }),
    );
  });
}
