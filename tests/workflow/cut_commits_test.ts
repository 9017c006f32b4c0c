/** Calls of a run whose commit loses its connection, so that it may or may not be stored. */

import assert from "node:assert/strict";
import * as pul from "../../mod.ts";
import { COMMIT_CUT_OFF } from "../../lib/base/failed_calls.ts";
import { test } from "../harness.ts";
import { CountedStorage } from "./counted_storage.ts";
import { type Body, Rig } from "./rig.ts";

const CUT = { kind: "storage-failed", message: /may have been stored/ };

/** A storage whose next `cuts` commits fail, before or after they are stored. */
class CutStorage {
  cuts = 0;
  readonly #storage = new CountedStorage();
  readonly #outcome: "stored" | "lost";

  constructor(outcome: "stored" | "lost") {
    this.#outcome = outcome;
  }

  readonly backend = (): pul.EntityStorage => {
    const storage = this.#storage.backend();
    return {
      ...storage,
      commit: async (...write) => {
        if (this.cuts === 0) return await storage.commit!(...write);
        this.cuts--;
        if (this.#outcome === "stored") await storage.commit!(...write);
        const cause = Object.assign(new Error("no connection"), { code: COMMIT_CUT_OFF });
        throw new pul.PulsingRuntimeError("it may have been stored", {
          kind: "storage-failed",
          cause,
        });
      },
    };
  };
}

for (const outcome of ["stored", "lost"] as const) {
  test(`start, send with an id and cancel act once if their commit is cut off and ${outcome}`, async () => {
    const storage = new CutStorage(outcome);
    const effects: unknown[] = [];
    const body: Body = async (run) => {
      const note = (effect: unknown) => run.step("note", () => void effects.push(effect));
      try {
        await note("started");
        for (const _ of [1, 2, 3]) await note(await run.waitFor("go"));
      } finally {
        await note("cleaned up");
      }
    };
    await using rig = await Rig.start(body, { backend: storage.backend });
    const run = rig.at();
    const calls = [
      () => run.start(),
      () => run.send("go", "sent", { id: "1" }),
      () => run.cancel(),
    ];
    const answers = [];
    for (const call of calls) {
      storage.cuts = 1;
      answers.push(await rig.cluster.run<unknown>(call()));
      assert.equal(storage.cuts, 0);
      await rig.cluster.advance(60_000);
    }
    assert.deepEqual(answers, [true, undefined, undefined]);
    assert.deepEqual(effects, ["started", "sent", "cleaned up"]);
    assert.equal((await run.status()).state, "cancelled");
  });
}

test("a send without an id is not repeated after its commit was cut off", async () => {
  const storage = new CutStorage("lost");
  await using rig = await Rig.start((run) => run.waitFor("go"), { backend: storage.backend });
  const run = await rig.started();
  await rig.until("waiting");
  storage.cuts = 1;
  await assert.rejects(rig.cluster.run(run.send("go")), CUT);
});

test("start, send and cancel give up if all their commits are cut off", async () => {
  const storage = new CutStorage("lost");
  await using rig = await Rig.start((run) => run.waitFor("go"), { backend: storage.backend });
  const run = await rig.started();
  await rig.until("waiting");
  storage.cuts = Infinity;
  await assert.rejects(rig.cluster.run(rig.at("other").start()), CUT);
  await assert.rejects(rig.cluster.run(run.send("go", 1, { id: "1" })), CUT);
  await assert.rejects(rig.cluster.run(run.cancel()), CUT);
});
