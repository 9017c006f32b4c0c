/** Runs that end by a lapsed wait, a cancel, an expiry or a delete, and the hooks of their ends. */

import assert from "node:assert/strict";
import type { RunEnd, WorkflowContext } from "../../../../mod.ts";
import { pul } from "../../released/package.ts";
import type { Scene, Stage } from "../scene.ts";
import { assertCalls, hang, reach, statusOf, until, VALUE } from "../scene.ts";
import { MONTH_MS, SOON_MS } from "../times.ts";

export function declare(stage: Stage): Scene {
  const { system, place, node, calls } = stage;
  const cancelled = Promise.withResolvers<void>();

  const offer = pul.workflow("offer", async (run) => {
    const answer = await run.waitFor("answer", { timeoutMs: 1, otherwise: VALUE });
    return [answer, await run.waitFor("answer", { timeoutMs: MONTH_MS, otherwise: "nothing" })];
  }, place).at("1");

  // Only a step learns of the cancel. Without a record of that, a replay would end as "done".
  const transfer = pul.workflow("transfer", async (run) => {
    const options = { cancellable: false };
    await run.step("debit", () => calls.push("debit") && cancelled.promise, options);
    await run.step("credit", () => run.signal.aborted, options);
    await run.step("log", () => calls.push("log") && node !== "today" && hang(), options);
  }, place).at("1");

  // The killed node lacks these two workflows, so its messages to them stay undelivered.
  const isDeclared = node !== "killed";
  const report = async (run: WorkflowContext, { id, state, failedStep }: RunEnd) => {
    await run.waitFor("go");
    calls.push(`report ${id} ${state} ${failedStep}`);
  };
  const reports = isDeclared ? pul.workflow("ending", report, place) : undefined;
  const parts = isDeclared ? pul.workflow("part", () => {}, place) : undefined;

  const onEnd = reports ?? { name: "ending" } as never; // only its name is used
  const imports = pul.workflow("import", async (run) => {
    await run.waitFor("go");
    await run.step("read", () => Promise.reject(new Error("no file")), { attempts: 1 });
  }, { ...place, onEnd });

  const rentals = pul.workflow("rental", async (run) => {
    await run.waitFor("never").finally(() => run.waitFor("returned"));
  }, place);
  const wholes = pul.workflow("whole", async (run) => {
    await run.child("child", run.id === "cleaning up" ? rentals : parts!, { args: [] });
  }, { ...place, keepMs: SOON_MS });
  const rental = rentals.at(["cleaning up", "child#1"]);

  async function fail(id: string): Promise<void> {
    await imports.at(id).start();
    await imports.at(id).send("go");
    await assert.rejects(imports.at(id).result(), /no file/);
  }

  async function untilReports(count: number): Promise<string[][]> {
    return await until(async () => {
      const listed = await Array.fromAsync(reports!.list({ system, state: "waiting" }));
      assert.equal(listed.length, count);
      return listed.map(({ id }) => id as string[]);
    });
  }

  return {
    async write() {
      if (node === "stopped") {
        await fail("reported");
        await untilReports(1);
        for (const id of ["expired", "deleted"]) {
          await wholes.at(id).start();
          await wholes.at(id).result();
        }
        return;
      }
      await fail("unreported");
      await assert.rejects(wholes.at("deleted").$with({ timeoutMs: 3_000 }).$delete());
      await wholes.at("cleaning up").start();
      await reach(rental, "waiting");
      await wholes.at("cleaning up").$delete();
      await reach(rental, ({ waitingFor }) => waitingFor[0] === "returned");
      await offer.start();
      await reach(offer, ({ state, steps }) => state === "waiting" && steps.length === 2);
      await transfer.start();
      await until(() => calls.includes("debit"));
      await transfer.cancel();
      cancelled.resolve();
      await until(() => calls.includes("log"));
    },

    read: async () => ({
      offer: await statusOf(offer),
      lapsed: (await offer.status()).steps.map(({ hasLapsed }) => hasLapsed),
      rental: await statusOf(rental),
      import: await statusOf(imports.at("unreported")),
    }),

    async finish() {
      await offer.send("answer", "yes");
      assert.deepEqual(await offer.result(), [VALUE, "yes"]);
      await assert.rejects(transfer.result(), { kind: "cancelled" });

      const failed = await Array.fromAsync(imports.list({ system, state: "failed" }));
      assert.deepEqual(failed.map(({ failedStep }) => failedStep), ["read#1", "read#1"]);
      for (const { error } of failed) assert.match(error!, /no file/);
      for (const id of await untilReports(2)) {
        await reports!.at(id).send("go");
        await reports!.at(id).result();
      }

      await rental.send("returned");
      await reach(rental, "not-started");
      for (const id of ["expired", "deleted"]) {
        for (const run of [wholes.at(id), parts!.at([id, "child#1"])]) {
          await reach(run, "not-started");
        }
      }
      const ends = ["reported", "unreported"].map((id) => `report ${id} failed read#1`);
      assertCalls(stage, ["log", ...ends]);
    },
  };
}
