/**
 * A node with a chat that has summaries and a small model. Today and the releases since 0.5.0
 * run this same file.
 *
 * @module
 */

import { isStepCount, streamText, tool, type UIMessage } from "ai";
import { z } from "zod";
import type * as agents from "../../../../lib/ai/mod.ts";
import type { ActorSystem } from "../../../../mod.ts";
import { limited } from "../../../ai/chat/small_model.ts";
import { outline, scripted } from "../../../ai/script.ts";
import { entry, startSystem } from "../package.ts";
import type { Storage } from "../stateful_host.ts";

const { chat, durable } = await entry<typeof agents>("ai");

/** What tests let the node do with the chat 1 of a user. */
export interface SmallChatHost {
  readonly system: ActorSystem;
  nodeId(): string;
  /** Waits until this node knows that another one hosts the chats and their runs too. */
  awaitHost(nodeId: string): Promise<void>;
  /** Appends messages, and asks a question whose answer then waits for an approval. */
  begin(user: string, messages: UIMessage[]): Promise<void>;
  /** Approves, and returns the answer: the number of summaries, and of questions in its prompt. */
  finish(user: string): Promise<string | undefined>;
  remove(user: string, messageId: string): Promise<void>;
  leave(): Promise<void>;
}

/** What `startNode` calls. `window` has the most characters that the model accepts. */
export async function start(
  storage: Storage,
  seeds: string[],
  window: number,
): Promise<SmallChatHost> {
  const system = await startSystem({ seeds, limits: { shutdownTimeoutMs: 60_000 } });
  const tutor = chat("tutor", answerWith(window), {
    ...storage,
    system,
    version: 1,
    maxHistoryCharacters: 5_000,
    summarize: (run, { summary = "" }) => run.step("add", () => `${summary}+`),
  });
  return {
    system,
    nodeId: () => system.nodeId,
    async awaitHost(nodeId) {
      for (const name of ["chat-tutor", "chats-tutor", "workflow-tutor"]) {
        await system.resolve(`system/entities/${name}`, { nodeId, timeoutMs: 60_000 });
      }
    },
    async begin(user, messages) {
      const handle = tutor.at(user, "1");
      await handle.append(messages);
      const message = {
        id: crypto.randomUUID(),
        role: "user",
        parts: [{ type: "text", text: "?" }],
      };
      const request = new Request("http://localhost/api/chat", {
        method: "POST",
        headers: { "content-type": "application/json" },
        body: JSON.stringify({ id: "1", messages: [message] }),
      });
      await (await tutor.fetch(request, { user })).text();
    },
    async finish(user) {
      const handle = tutor.at(user, "1");
      for (const { id } of await handle.approvals()) await handle.approve(id, true);
      const { id } = (await handle.messages()).at(-1)!;
      const run = tutor.workflow.at([user, "1", id]).$with({ timeoutMs: 60_000 });
      return outline(await run.result()).at(-1);
    },
    remove: (user, messageId) => tutor.at(user, "1").remove(messageId),
    leave: () => system.shutdown(),
  };
}

function answerWith(window: number): agents.ChatAnswer {
  const tools = {
    pay: tool({ inputSchema: z.object({}), execute: () => "", needsApproval: true }),
  };
  return (run, { messages, summary = "" }) => {
    const { model } = limited(
      scripted((_turn, { prompt }) => {
        const questions = prompt.filter(({ role }) => role === "user");
        if (prompt.at(-1)!.role !== "tool") return [["pay"]];
        return [`summaries ${summary.length}, questions ${questions.length}`];
      }).model,
      { window },
    );
    return streamText({ ...durable(run, { model, tools }), messages, stopWhen: isStepCount(2) });
  };
}
