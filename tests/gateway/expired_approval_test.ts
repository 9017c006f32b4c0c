/** An approval that expires while a page of `chatTransport` shows it. */

import assert from "node:assert/strict";
import * as ai from "ai";
import { z } from "zod";
import { durable, readAnswer } from "../../lib/ai/mod.ts";
import { chatTransport, connect } from "../../lib/client/mod.ts";
import * as pul from "../../mod.ts";
import { PlainChat } from "../ai/chat/tab.ts";
import { outline, scripted } from "../ai/script.ts";
import { test } from "../harness.ts";
import { startSite } from "./site.ts";

test("chat transport: a page that approves too late shows the denial", async () => {
  await using site = await startSite({
    workflows: { answer: ["start", "send", "output", "status"] },
  });
  const { model } = scripted((turn) => turn === 0 ? [["pay"]] : ["Too late."]);
  const pay = ai.tool({ inputSchema: z.object({}), needsApproval: true, execute: () => "paid" });
  const Answer = pul.workflow("answer", async (run) => {
    const settings = durable(run, { model, tools: { pay }, approval: { timeoutMs: 0 } });
    await readAnswer(
      run,
      ai.streamText({ ...settings, prompt: "Hi", stopWhen: ai.isStepCount(2) }),
    );
  }, { backend: "memory", system: site.system });
  const run = Answer.at(["chat", "1"]);
  await run.start();
  await run.result();
  const wait = (await run.status()).steps.find(({ hasLapsed }) => hasLapsed)!;
  const id = wait.name.replace("approval:", "");

  await using cluster = await connect(site.url);
  const call = { type: "tool-pay", toolCallId: "0.0", input: {} } as const;
  const request = { ...call, state: "approval-requested", approval: { id } } as const;
  const page = new PlainChat({
    id: "chat",
    messages: [{ id: "1", role: "assistant", parts: [{ type: "step-start" }, request] }],
    transport: chatTransport(cluster.workflow("answer")),
  });
  await page.addToolApprovalResponse({ id, approved: true });
  await page.sendMessage();
  assert.deepEqual(outline(page.lastMessage!), ["pay output-denied", "Too late."]);
});
