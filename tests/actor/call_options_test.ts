/** Which options a call takes, and timeouts too long for a timer. */

import assert from "node:assert/strict";
import * as pul from "../../mod.ts";
import { test } from "../harness.ts";

class Plain {
  ping(): number {
    return 1;
  }
}

for (const timeoutMs of [Infinity, 3e9]) {
  test(`a timeout of ${timeoutMs} ms does not fire at once`, async () => {
    await using system = await pul.actorSystem();
    const ref = await system.spawn({
      receive: () => new Promise((resolve) => setTimeout(() => resolve("in time"), 20)),
    });
    assert.equal(await ref.ask(1, { timeoutMs }), "in time");
    const waiting = system.resolve("later", { timeoutMs });
    await system.spawn({ receive: () => 1 }, { name: "later" });
    assert.equal(await (await waiting).ask(1), 1);
  });
}

test("options of calls are checked: unknown names and odd timeouts", async () => {
  await using system = await pul.actorSystem();
  const plain = await system.spawnClass(Plain);
  assert.throws(() => plain.$with({ timeout: 1 } as never), /"timeout"/);
  assert.throws(() => plain.$with({ timeoutMs: "5" } as never), RangeError);
  await assert.rejects(async () => await plain.$ref.ask(1, { timeoutMs: -1 }), RangeError);
});
