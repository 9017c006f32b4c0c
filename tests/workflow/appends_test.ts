/** What a run stores between two steps. `check postgres` and `check nats` have the servers. */

import assert from "node:assert/strict";
import { setImmediate } from "node:timers/promises";
import * as pul from "../../mod.ts";
import { eventually, test } from "../harness.ts";
import { countStatements } from "../sqlite/statement_count.ts";
import { temporaryFolder } from "../tools/temporary_folder.ts";
import { checkAppends, compareAppends } from "./append_rules.ts";
import { CountedStorage } from "./counted_storage.ts";
import { startNode } from "./finding_rules.ts";

test("a step that only appends stores what a transaction would (sqlite)", async () => {
  await using folder = await temporaryFolder();
  await checkAppends({ storagePath: folder.path });
}, { tier: "slow" });

test("a step takes one statement for its records, and looks up no collection", async () => {
  await using folder = await temporaryFolder();
  await using system = await startNode();
  const runs = pul.workflow("count", async (run) => {
    for (let left = 50; left > 0; left--) await run.step("add", () => left);
  }, { system, storagePath: folder.path });
  const count = (id: string, part: string) =>
    countStatements(async () => {
      await runs.at(id).start();
      await runs.at(id).result();
    }, part);
  assert.ok(await count("a", "INTO items") <= 53);
  assert.ok(await count("b", "FROM collections") <= 3);
});

for (const outcome of ["stored", "failed"]) {
  test(`a step does not begin before its append is stored (${outcome})`, async () => {
    using appends = compareAppends();
    await using system = await startNode();
    const storage = new CountedStorage();
    const gate = Promise.withResolvers<void>();
    using _opened = { [Symbol.dispose]: () => gate.resolve() }; // or the shutdown would wait
    let appendsBefore = Infinity;
    let hasBegun = false;
    const runs = pul.workflow("gated", async (run) => {
      await run.step("first", () => {
        appendsBefore = appends.count;
        storage.gate = gate.promise;
      });
      await run.step("second", () => hasBegun = true);
    }, { system, backend: storage.backend });
    await runs.at("r").start();
    await eventually(() => appends.count > appendsBefore);
    for (let turns = 0; turns < 10; turns++) await setImmediate();
    assert.equal(hasBegun, false);
    if (outcome === "stored") {
      gate.resolve();
      return await runs.at("r").result();
    }
    gate.reject(new Error("Cannot reach the storage"));
    for (let turns = 0; turns < 10; turns++) await setImmediate();
    assert.equal(hasBegun, false);
    storage.gate = undefined;
  });
}

test("a custom backend gets bytes that share their buffer with nothing", async () => {
  await using system = await startNode();
  const storage = new CountedStorage().backend();
  const given: Uint8Array[] = [];
  const commit: typeof storage.commit = (key, record, expected) => {
    given.push(record.bytes, ...record.changes.flatMap((one) => "bytes" in one ? [one.bytes] : []));
    return storage.commit!(key, record, expected);
  };
  const runs = pul.workflow("count", async (run) => {
    for (let left = 5; left > 0; left--) await run.step("add", () => left);
  }, { system, backend: () => ({ ...storage, commit }) });
  await runs.at("a").start();
  await runs.at("a").result();
  assert.ok(given.length > 15);
  assert.deepEqual(given.filter(({ buffer, length }) => buffer.byteLength !== length), []);
});

test("a step's signal is read through a copy, a proxy or an heir of its argument", async () => {
  await using system = await startNode();
  const runs = pul.workflow("signals", (run) =>
    run.step("read", (step) => {
      const others = [{ ...step }, new Proxy(step, {}), Object.create(step)];
      return others.map(({ signal }) => signal instanceof AbortSignal && signal === step.signal);
    }), { system, backend: "memory" });
  await runs.at("a").start();
  assert.deepEqual(await runs.at("a").result(), [true, true, true]);
});

test("changing the bytes of a step's result does not change what is stored", async () => {
  await using folder = await temporaryFolder();
  await using system = await startNode();
  const runs = pul.workflow("bytes", async (run) => {
    const bytes = await run.step("make", () => new Uint8Array(100_000).fill(1));
    bytes.fill(2);
    await run.step("next", () => {});
  }, { system, storagePath: folder.path });
  await runs.at("a").start();
  await runs.at("a").result();
  const { steps } = await runs.at("a").status({ values: true });
  assert.deepEqual(new Set(steps[0]?.value as Uint8Array), new Set([1]));
});
