/** Callers of the releases know no option `live`, and get the same error as today's. */

import assert from "node:assert/strict";
import * as pul from "../../../mod.ts";
import type { start } from "./live_caller.ts";
import { startNode } from "./node_process.ts";
import { releasesSince, test } from "./release.ts";

class Room {
  async *presence(): AsyncGenerator<string> {
    yield "ann";
    await new Promise(() => {});
  }
}

for (const release of releasesSince("0.6.0")) {
  test(`a caller of ${release} is told to open a live stream again, and can`, async () => {
    const program = new URL("./live_caller.ts", import.meta.url);
    await using old = await startNode<typeof start>(release, program);
    await using system = await pul.actorSystem({ addr: "127.0.0.1:0", seeds: [old.addr] });
    pul.entity(Room, { system, live: ["presence"] });
    for (let round = 0; round < 2; round++) {
      assert.equal(await old.host.open(), "ann");
      pul.entity(Room, { system, live: ["presence"] });
      assert.deepEqual(await old.host.end(), { kind: "not-owner", retryable: true });
    }
  });
}
