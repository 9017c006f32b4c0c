import assert from "node:assert/strict";
import { entity, storedList } from "../../../../mod.ts";
import { simulate } from "../../../../lib/testing/mod.ts";
import { test } from "../../../harness.ts";

test("a stored list is read from simulated sqlite after a crash", async () => {
  await using Notes = entity(
    class SimulatedNotes {
      lines = storedList<string>();
      add(line: string) {
        return this.lines.push(line);
      }
      all() {
        return this.lines.slice();
      }
    },
    { name: "SimulatedNotes", backend: "sqlite", storagePath: "simulated_only" },
  );
  await simulate({ seeds: 1 }, async (_, run) => {
    await run.start(1);
    await Notes.at("ann").add("one");
    await Notes.at("ann").add("two");
    await run.chaos({ crash: 1, forMs: 100 });
    assert.deepEqual(await Notes.at("ann").all(), ["one", "two"]);
  });
});
