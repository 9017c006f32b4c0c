// The test: twenty transfers under faults of all kinds, then the books must be right.
import * as pul from "@pulsing/core";
import type { SimulationRun } from "@pulsing/core/testing";
import assert from "node:assert/strict";
import { account } from "./account.ts";
import { DAY_MS, startBank } from "./bank.ts";
import type { Mistakes } from "./mistakes.ts";
import { CUSTOMERS, Overview } from "./overview.ts";
import { Teller } from "./teller.ts";

export async function bankScenario(run: SimulationRun, mistakes: Mistakes): Promise<void> {
  const cluster = await run.start(3, {
    onStart: ({ index, disk }) => startBank(index, disk, mistakes),
  });
  const disks = { slowDisk: 1, fullDisk: 1, tornWrite: 1 };
  await Promise.all([
    run.chaos({ crash: true, partition: true, freeze: true, delay: true, loss: true, ...disks }),
    run.steps(20, async (step) => {
      const isDone = await transfer(`t${step}`).then(() => true, () => false);
      run.sometimes("a transfer succeeds", isDone);
      run.sometimes("a transfer is interrupted", !isDone);
    }),
  ]);
  await cluster.advance(20_000); // the bank gets time to recover

  await run.check("no money is made or lost", async () => {
    const total = await account("ann").read() + await account("bob").read();
    assert.equal(total, 200, `ann and bob began with 200 in total, and have ${total}`);
  });
  await run.check("interest is paid at most once a day", async () => {
    const [paid, days] = [
      await account("savings").read() - 100,
      Math.floor(cluster.now() / DAY_MS),
    ];
    assert.ok(paid <= days, `it was paid ${paid} times in ${days} days`);
  });
  await run.check("the overview is right", async () => {
    const overview = await pul.resolve("overview", { cls: Overview });
    for (const name of CUSTOMERS) {
      const [shown, real] = [await overview.balanceOf(name), await account(name).read()];
      assert.equal(shown, real, `it shows ${shown} for ${name}, whose balance is ${real}`);
    }
  });
}

async function transfer(id: string): Promise<void> {
  const [from, to] = Math.random() < 0.5 ? ["ann", "bob"] : ["bob", "ann"];
  const amount = 1 + Math.floor(Math.random() * 20);
  const teller = await pul.resolve("teller", { cls: Teller, nodeId: pul.getSystem().nodeId });
  await teller.transfer({ id, from, to, amount });
}
