/** Work that is held, a schedule, a rate limit that is used up, and a run in its second round. */

import assert from "node:assert/strict";
import type { WorkflowContext } from "../../../../mod.ts";
import { pul } from "../../released/package.ts";
import type { Scene, Stage } from "../scene.ts";
import { assertCalls, PATIENCE_MS, reach, statusOf, until } from "../scene.ts";
import { MONTH_MS } from "../times.ts";

/** The schedule's times: the one that the killed node finds due, and the one that today's does. */
const [NOON, ONE] = ["2020-06-01T12:00:00.000Z", "2020-06-01T13:00:00.000Z"];
const HOLDS = [{ workflow: "subscription" }, { queue: "parcels" }];

export function declare(stage: Stage): Scene {
  const { system, place, calls } = stage;

  const subscriptions = pul.workflow(
    "subscription",
    async (run: WorkflowContext, round: number) => {
      await run.step("charge", () => calls.push(`charge ${round}`), { key: "card" });
      const { name, value } = await run.waitFor(["renew", "ship"]);
      if (name === "renew") return run.continueWith(round + 1);
      await run.step("ship", () => calls.push(`ship ${round}`), { key: `${value}` });
      return value;
    },
    place,
  );
  const subscription = subscriptions.at("ann");

  const schedule = { cron: "0 * * * *", timeZone: "Europe/Berlin" };
  const reports = pul.workflow("report", async (run) => {
    await run.waitFor("go");
    await run.step("write", () => calls.push(`report ${run.plannedAt!.toISOString()}`));
  }, { ...place, schedule });
  // Today this one skips a time while the last run is open, which 0.5.0 has not noted.
  const overlap = (stage.node === "today" || stage.has("0.6.0")) && { overlap: "skip" } as const;
  const sweeps = pul.workflow("sweep", (run) => run.waitFor("go"), {
    ...place,
    schedule: { ...schedule, ...overlap },
  });

  // Today there is room for one more step.
  const count = stage.node === "today" ? 2 : 1;
  const rateLimit = pul.rateLimit("api", { ...place, count, perMs: MONTH_MS });
  const asks = pul.workflow("ask", async (run) => {
    await run.step("ask", () => calls.push(`ask ${run.id}`), { rateLimit });
  }, place);

  async function joinLine(id: string): Promise<void> {
    await asks.at(id).start();
    await reach(asks.at(id), ({ steps }) => steps[0]?.rateLimit !== undefined);
  }

  /** Waits until a schedule has stored a time after this one. */
  async function untilPlanned(workflow: string, after: string): Promise<void> {
    const host = await system.resolve(`system/entities/workflow-${workflow}`, {
      timeoutMs: PATIENCE_MS,
    });
    await until(async () => {
      const { timers } = await host.asAny().inspect!("$pulsing:schedule");
      return Number(timers[0].dueAt) > Date.parse(after);
    });
  }

  const openParcels = () => system.queue.write("parcels", { ...stage.storage, numBuckets: 1 });

  return {
    async write() {
      const after = stage.node === "stopped" ? "2020-06-01" : NOON;
      for (const name of ["report", "sweep"]) await untilPlanned(name, after);
      if (stage.node === "stopped") return;
      for (const runs of [reports, sweeps]) await reach(runs.at(NOON), "waiting");
      await subscription.start(1);
      await subscription.send("renew");
      await reach(subscription, ({ round, state }) => round === 2 && state === "waiting");
      await asks.at("first").start();
      await asks.at("first").result();
      for (const id of ["second", "third"]) await joinLine(id);
      await using parcels = await openParcels();
      await parcels.put({ id: 1 });
      await parcels.flush();
      await Promise.all(HOLDS.map((hold) => system.hold(hold)));
    },

    read: async () => ({
      subscription: await statusOf(subscription),
      report: await statusOf(reports.at(NOON)),
      first: await statusOf(asks.at("first")),
    }),

    async finish() {
      await subscription.send("ship", "post");
      await using parcels = await openParcels();
      await using _worker = await system.queue.work("parcels", () => calls.push("parcel"));

      for (const name of ["report", "sweep"]) await untilPlanned(name, ONE);
      for (const id of [NOON, ONE]) await reports.at(id).send("go");
      for (const id of [NOON, ONE]) await reports.at(id).result();
      assert.deepEqual(await Array.fromAsync(sweeps.keys({ system })), [NOON]);

      await joinLine("fourth");
      await asks.at("second").result();
      const unheld = [`report ${NOON}`, `report ${ONE}`, "ask second"];
      // The end of a restore has lifted all holds.
      if (stage.source === "storage") {
        assertCalls(stage, unheld);
        for (const hold of HOLDS) await system.resume(hold);
      }
      assert.equal(await subscription.result(), "post");
      await until(async () => (await parcels.stats()).groups.workers?.lag === 0);
      assertCalls(stage, [...unheld, "ship 2", "parcel"]);
    },
  };
}
