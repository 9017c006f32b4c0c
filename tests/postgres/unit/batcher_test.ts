import assert from "node:assert/strict";
import { Batcher } from "../../../lib/databases/postgres/batcher.ts";
import { systemClock } from "../../../lib/base/platform/clock.ts";
import { test } from "../../harness.ts";

test("Batcher: a batch ends at a key that it has and at its size, and fails alone", async () => {
  const batches: string[] = [];
  const batcher = new Batcher<string, string>({
    clock: systemClock,
    concurrency: 1,
    keyOf: (request) => request,
    sizeOf: (request) => request === "L" ? 1e9 : 1,
    run(requests) {
      batches.push(requests.join(""));
      return requests.includes("L") ? Promise.reject("too large") : Promise.resolve(requests);
    },
  });
  const answers = await Promise.all([..."abacLd"].map((one) => batcher.add(one).catch(() => "!")));
  assert.deepEqual([batches, answers.join("")], [["ab", "ac", "L", "d"], "abac!d"]);
});
