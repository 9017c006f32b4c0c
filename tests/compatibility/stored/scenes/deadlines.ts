/** Agents with approvals that notify and expire, and one that a timeout of the SDK has failed. */

import assert from "node:assert/strict";
import { generateText, isStepCount, tool } from "ai";
import { z } from "zod";
import type * as agents from "../../../../lib/ai/mod.ts";
import { type Line, scripted, toolResults } from "../../../ai/script.ts";
import { entry, pul } from "../../released/package.ts";
import { assertCalls, byName, reach, type Scene, type Stage, statusOf } from "../scene.ts";
import { MONTH_MS, SOON_MS } from "../times.ts";

const { durable } = await entry<typeof agents>("ai");

export function declare(stage: Stage): Scene {
  const { node, calls } = stage;

  // It makes a small payment, which needs no approval, and then a large one.
  const payers = pul.workflow("payer", async (run) => {
    const timer = new AbortController();
    const { model } = scripted((turn, request): Line[] => {
      return turn < 2 ? [["pay", { cents: turn === 0 ? 1 : 900 }]] : [toolResults(request)];
    });
    const pay = tool({
      inputSchema: z.object({ cents: z.number() }),
      needsApproval: ({ cents }) => cents > 1,
      execute: ({ cents }) => calls.push(`${run.id} pay ${cents}`) && "paid",
    });
    const approval = {
      timeoutMs: run.id === "expired" ? SOON_MS : MONTH_MS,
      onRequest: () => calls.push(`${run.id} notify`),
    };
    const { text } = await generateText({
      ...durable(run, { model, tools: { pay }, approval }),
      prompt: "Pay",
      stopWhen: isStepCount(5),
      // This is how the SDK's own timers end its loop, but at a fixed place.
      abortSignal: timer.signal,
      onStepFinish() {
        if (run.id !== "late" || node === "today") return;
        timer.abort(new DOMException("too slow", "TimeoutError"));
      },
    });
    return text;
  }, stage.place);

  async function untilNotified(id: string): Promise<void> {
    await reach(payers.at(id), ({ state, steps }) => {
      return state === "waiting" && steps.some(({ name }) => name === "pay:notify");
    });
  }

  return {
    async write() {
      for (const id of ["approved", "expired", "late"]) await payers.at(id).start();
      for (const id of ["approved", "expired"]) await untilNotified(id);
      await assert.rejects(payers.at("late").result(), /too slow/);
    },

    read: () => byName(["approved", "late"], (id) => statusOf(payers.at(id))),

    async finish() {
      assert.match(await payers.at("expired").result(), /the approval has expired/);
      await payers.at("late").retry();
      for (const id of ["approved", "late"]) {
        await untilNotified(id);
        await payers.at(id).send((await payers.at(id).status()).waitingFor[0]!, true);
        assert.equal(await payers.at(id).result(), "paid");
      }
      assertCalls(stage, ["approved pay 900", "late notify", "late pay 900"]);
    },
  };
}
