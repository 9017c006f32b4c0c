/** Runs and agents that outlive deploys: with a version, without one, and paused by broken code. */

import assert from "node:assert/strict";
import { stepCountIs, streamText, tool } from "ai";
import { z } from "zod";
import type * as agents from "../../../../lib/ai/mod.ts";
import type { WorkflowContext } from "../../../../mod.ts";
import { pageOf, scripted, toolResults } from "../../../ai/script.ts";
import { entry, pul } from "../../released/package.ts";
import { assertCalls, byName, reach, type Scene, type Stage, statusOf, until } from "../scene.ts";

const { durable } = await entry<typeof agents>("ai");

export function declare(stage: Stage): Scene {
  const { node, calls } = stage;
  const storedVersion = stage.has("0.4.0") ? 2 : 1;
  const version = node === "today" ? { version: 3 } : stage.has("0.4.0") && { version: 2 };
  const options = { ...stage.place, ...version };
  const ids = stage.has("0.4.0") ? ["waiting", "paused"] : ["waiting"];
  /** The ids of the runs for which the code does not fit. */
  const broken = new Set(node === "stopped" ? [] : ["paused"]);
  const note = (run: WorkflowContext, call: string) => {
    calls.push(`${run.id} ${call}`);
    return `${call} done`;
  };

  const invoices = pul.workflow("invoice", async (run) => {
    if (run.version >= 3) await run.step("check", () => note(run, "check"));
    await run.step("charge", () => note(run, "charge"));
    if (broken.has(`${run.id}`)) throw new TypeError("customer is undefined");
    // A failure aborts this wait, and a retry has to undo that.
    const cleanUp = new AbortController();
    const packed = run.waitFor("packed", stage.has("0.4.0") ? { signal: cleanUp.signal } : {});
    try {
      if (run.id === "retried") await run.step("inspect", () => {});
      if (run.id === "retried" && node === "stopped") throw new TypeError("part is undefined");
      await packed;
    } finally {
      cleanUp.abort();
    }
    await run.step("ship", () => note(run, "ship"));
    return run.version;
  }, options);

  const clerks = pul.workflow("clerk", async (run) => {
    const { model } = scripted((turn, request) => {
      note(run, `model ${turn}`);
      return turn === 0 ? ["Paying", ["pay"]] : [turn === 1 ? ["mail"] : toolResults(request)];
    });
    const inputSchema = z.object({});
    const payName = broken.has(`${run.id}`) ? "transfer" : "pay";
    const tools = {
      [payName]: tool({ inputSchema, execute: () => note(run, "pay") }),
      mail: tool({
        // 0.3.0 stores this input of the approval without the items of the set.
        inputSchema: inputSchema.transform(() => ({ to: new Set(["ann"]) })),
        execute: ({ to }) => note(run, `mail ${[...to]}`),
        needsApproval: true,
      }),
    };
    const settings = durable(run, { model, tools });
    await streamText({ ...settings, prompt: "Pay it", stopWhen: stepCountIs(5) }).text;
    return run.version;
  }, options);

  const runsOf = (id: string) => [invoices.at(id), clerks.at(id)];

  async function answer(id: string): Promise<void> {
    for (const run of runsOf(id)) await run.send((await run.status()).waitingFor[0]!, true);
  }

  /** `checkReplay` reads the release's exports, and tells fitting code from broken code. */
  async function checkExports(): Promise<void> {
    const { checkReplay } = await import("../../../../lib/testing/mod.ts");
    const exports = [[invoices, "invoices", /customer is undefined/], [
      clerks,
      "clerks",
      /"pay"/,
    ]] as const;
    for (const [workflow, name, reason] of exports) {
      const bytes = await stage.readExport(name);
      const checked = ids.length + (workflow === invoices && stage.has("0.4.0") ? 1 : 0);
      assert.deepEqual(await checkReplay(workflow, bytes), { checked, mismatches: [] });
      broken.add("waiting");
      const { mismatches } = await checkReplay(workflow, bytes);
      broken.clear();
      assert.deepEqual(mismatches.map(({ id }) => id), ["waiting"]);
      assert.match(mismatches[0]!.message, reason);
    }
  }

  return {
    exported: { invoices, clerks },

    async write() {
      if (node === "stopped") {
        for (const run of ids.flatMap(runsOf)) await run.start().then(() => reach(run, "waiting"));
        if (!stage.has("0.4.0")) return;
        await invoices.at("retried").start();
        await reach(invoices.at("retried"), "failed");
      } else if (stage.has("0.4.0")) {
        await answer("paused");
        for (const run of runsOf("paused")) await reach(run, ({ paused }) => paused !== undefined);
        await invoices.at("retried").retry();
        await reach(invoices.at("retried"), "waiting");
      }
    },

    read: async () => ({
      ...await byName(ids, (id) => Promise.all(runsOf(id).map(statusOf))),
      retried: stage.has("0.4.0") && await statusOf(invoices.at("retried")),
    }),

    async finish() {
      broken.clear();
      await answer("waiting");
      if (stage.has("0.4.0")) {
        // A replay that has begun with the broken code pauses the run again, also after a retry.
        for (const run of runsOf("paused")) {
          await until(async () => (await run.status()).paused === undefined || await run.retry());
        }
        await invoices.at("retried").send("packed");
        assert.equal(await invoices.at("retried").result(), storedVersion);
      }
      for (const id of ids) {
        for (const run of runsOf(id)) assert.equal(await run.result(), storedVersion);
        const page = ["Paying", "pay output-available", "mail output-available", "mail ann done"];
        assert.deepEqual(await pageOf(clerks.at(id)), page);
      }
      const rest = ids.flatMap((id) => [`${id} ship`, `${id} mail ann`, `${id} model 2`]);
      assertCalls(stage, stage.has("0.4.0") ? [...rest, "retried ship"] : rest);
      // Only now, since the broken code would pause an open run.
      if (stage.source === "export") await checkExports();
    },
  };
}
