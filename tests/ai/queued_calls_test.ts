/** Approvals under `toolCallConcurrency`, with the logic of `useChat`. */

import assert from "node:assert/strict";
import * as ai from "ai";
import { z } from "zod";
import * as pul from "../../mod.ts";
import { durable, readAnswer } from "../../lib/ai/mod.ts";
import { chatTransport, connect } from "../../lib/client/mod.ts";
import { startSite } from "../gateway/site.ts";
import { eventually, test } from "../harness.ts";
import { outline, scripted } from "./script.ts";

class Page extends ai.AbstractChat<ai.UIMessage> {
  constructor(transport: ai.ChatTransport<ai.UIMessage>) {
    const state: ai.ChatState<ai.UIMessage> = {
      status: "ready",
      error: undefined,
      messages: [],
      pushMessage: (message) => state.messages.push(structuredClone(message)),
      popMessage: () => state.messages.pop(),
      replaceMessage: (index, message) => state.messages.splice(index, 1, structuredClone(message)),
      snapshot: (value) => structuredClone(value),
    };
    const sendAutomaticallyWhen = ai.lastAssistantMessageIsCompleteWithApprovalResponses;
    super({ state, transport, sendAutomaticallyWhen });
  }
}

test("toolCallConcurrency: the calls behind an approval do not keep the page from sending it", async () => {
  const ran: string[] = [];
  const look = ai.tool({
    inputSchema: z.object({}),
    execute: (_input, { toolCallId }) => ran.push(toolCallId),
  });
  const tools = { look, pay: { ...look, needsApproval: true } };
  const { model } = scripted((turn) =>
    turn === 0 ? ["Wait.", ["pay"], ["look"], ["pay"], ["look"]] : ["Done."]
  );
  await using site = await startSite({
    workflows: { answer: ["start", "send", "output", "status", "result", "cancel"] },
  });
  pul.workflow("answer", (run) => {
    const call = { prompt: "Hi", toolCallConcurrency: 1, stopWhen: ai.isStepCount(2) };
    return readAnswer(run, ai.streamText({ ...durable(run, { model, tools }), ...call }));
  }, { backend: "memory", system: site.system });
  await using cluster = await connect(site.url);
  const page = new Page(chatTransport(cluster.workflow("answer")));
  const shows = (...parts: string[]) =>
    eventually(() => page.status === "ready" && outline(page.lastMessage!).join() === parts.join());
  const decide = (approved: boolean) =>
    page.addToolApprovalResponse({
      id: Object(page.lastMessage!.parts.at(-1)).approval.id,
      approved,
    });

  await page.sendMessage({ text: "Hi" });
  await shows("Wait.", "pay approval-requested");
  await decide(true);
  const first = ["Wait.", "pay output-available", "look output-available"];
  await shows(...first, "pay approval-requested");
  await decide(false);
  await shows(...first, "pay output-denied", "look output-available", "Done.");
  assert.deepEqual(ran, ["0.1", "0.2", "0.4"]);
});
