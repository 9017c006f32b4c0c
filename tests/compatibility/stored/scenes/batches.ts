/** Batches in which one item has failed, after each kind of retry that the release has. */

import assert from "node:assert/strict";
import type { RetryOptions } from "../../../../mod.ts";
import { pul } from "../../released/package.ts";
import { byName, reach, type Scene, type Stage, statusOf } from "../scene.ts";

const CUSTOMERS = ["ann", "bob", "cy"];
const from = "charge#=bob";
const KEEP_READS = { keep: ["read"] };
const NEW_APPROVALS = { repeat: ["approve"] };

/** The runs of "charges", each with the release that it needs, and the retry that fails again. */
const RETRIES: Readonly<Record<string, readonly [string, RetryOptions?]>> = {
  failed: ["0.5.0"],
  retried: ["0.5.0", {}],
  forced: ["0.5.0", { from, force: true }],
  repaired: ["0.6.0", { from }],
  declined: ["0.6.0", { from }],
  "only item": ["0.7.0", { from, force: true, onlyItem: true }],
};

export function declare(stage: Stage): Scene {
  const { calls } = stage;
  const options = { ...stage.place, version: 1 };
  const chargeIds = Object.keys(RETRIES).filter((id) => stage.has(RETRIES[id]![0]));
  const payoutIds = ["in turn", "parallel", "retried", ...stage.has("0.7.0") ? ["keyed"] : []];
  let isDown = stage.node !== "today";

  const charges = pul.workflow("charges", async (run) => {
    let failures = 0;
    for (const key of CUSTOMERS) {
      await run.step("read", () => {});
      await run.step("charge", ({ stepId }) => {
        calls.push(`${run.id}: ${key}: ${stepId}`);
        if (!isDown || key !== "bob") return;
        throw run.id === "declined" ? new pul.PulsingBusinessError(402, "no") : new Error("lost");
      }, { key, attempts: 1 }).catch(() => failures++);
    }
    if (failures > 0) throw new Error("a charge has failed");
  }, options);

  // Its mails have no key, so a repair must not give Bob the stored mail of Cy.
  const mailings = pul.workflow("mailings", async (run) => {
    let failures = 0;
    for (const key of CUSTOMERS) {
      await run.step("charge", () => assert.ok(!isDown || key !== "bob"), { key, attempts: 1 })
        .then(() => run.step("mail", () => key), () => failures++);
    }
    if (failures > 0) throw new Error("a charge has failed");
  }, options).at("1");

  // It returns the approval that each payout has got.
  const payouts = pul.workflow("payouts", async (run) => {
    const pay = async (key: string) => {
      const own = run.id === "keyed" ? { key } : {};
      await run.step("ask", () => {
        if (isDown && key === "bob") throw new Error("the mail server is down");
      }, { key, attempts: 1 });
      await run.sleep("grace", { afterMs: 1, ...own });
      const approval = await run.waitFor(eventOf(`${run.id}`, key), own);
      return await run.step("pay", () => approval, { key });
    };
    const all: Promise<unknown>[] = [];
    for (const key of CUSTOMERS) {
      all.push(pay(key));
      if (run.id !== "parallel") await Promise.allSettled(all);
    }
    await Promise.allSettled(all);
    return await Promise.all(all);
  }, options);

  const hasChoices = stage.has("0.8.0");
  const approve = (id: string, key: string) => payouts.at(id).send(eventOf(id, key), key);

  return {
    async write() {
      for (const id of chargeIds) {
        await charges.at(id).start();
        await assert.rejects(charges.at(id).result());
        const [, retry] = RETRIES[id]!;
        if (retry === undefined) continue;
        await charges.at(id).retry({ ...retry, ...(hasChoices && KEEP_READS) });
        await assert.rejects(charges.at(id).result());
      }
      for (const id of payoutIds) {
        await payouts.at(id).start();
        for (const key of ["ann", "cy"]) await approve(id, key);
        await assert.rejects(payouts.at(id).result(), /mail server/);
      }
      await mailings.start();
      await assert.rejects(mailings.result());
      isDown = false;
      await payouts.at("retried").retry(hasChoices ? NEW_APPROVALS : {});
      await reach(payouts.at("retried"), ({ waitingFor }) => waitingFor.length > 0);
    },

    read: async () => ({
      charges: await byName(chargeIds, (id) => statusOf(charges.at(id))),
      payouts: await byName(payoutIds, (id) => statusOf(payouts.at(id))),
    }),

    async finish() {
      await assert.rejects(mailings.retry({ from }), /"mail#2"/);
      await mailings.retry({ from, repeat: ["mail"] });
      await mailings.result();
      // Only Bob is charged again. He keeps his last stepId, unless the bank has declined it.
      await Promise.all(chargeIds.map(async (id) => {
        await charges.at(id).retry({ from, ...KEEP_READS });
        await charges.at(id).result();
        const [call, ...others] = calls.filter((one) => one.startsWith(`${id}: `));
        assert.deepEqual([call?.split(": ")[1], others], ["bob", []]);
        const last = stage.earlierCalls.findLast((one) => one.startsWith(`${id}: bob`));
        if (id === "declined") assert.ok(!stage.earlierCalls.includes(call!));
        else assert.equal(call, last);
      }));
      await Promise.all(payoutIds.map(async (id) => {
        const run = payouts.at(id);
        if (id === "keyed") await run.retry();
        if (id === "parallel") await run.retry({ keep: ["approve:ann", "approve:cy"] });
        if (id === "in turn") await run.retry(NEW_APPROVALS);
        await approve(id, "bob");
        if (id === "retried" && !hasChoices) {
          await reach(run, ({ paused }) => paused?.error.includes("older release") === true);
          await run.retry(NEW_APPROVALS);
        }
        if (id === "in turn" || id === "retried") await approve(id, "cy");
        // A retry before 0.7.0 has matched the waits by their count, and has paid Bob for Cy's.
        const isByCount = id === "retried" && !stage.has("0.7.0");
        assert.deepEqual(
          await payouts.at(id).result(),
          isByCount ? ["ann", "cy", "cy"] : CUSTOMERS,
        );
      }));
    },
  };
}

function eventOf(id: string, key: string): string {
  return id === "parallel" ? `approve:${key}` : "approve";
}
