/**
 * A node that serves a chat on its port. Today and the releases since 0.4.0 run this same file.
 *
 * @module
 */

import { isStepCount, streamText, tool } from "ai";
import { z } from "zod";
import type * as agents from "../../../../lib/ai/mod.ts";
import type { ActorSystem } from "../../../../mod.ts";
import { type Line, scripted, toolResults } from "../../../ai/script.ts";
import { entry, pul, startSystem } from "../package.ts";
import type { Storage } from "../stateful_host.ts";

const { chat, durable } = await entry<typeof agents>("ai");

/** The entity classes of the chat. */
const CLASSES = ["chat-support", "chats-support", "workflow-support"];

/** What tests let the node do, besides its routes. */
export interface ChatHost {
  readonly system: ActorSystem;
  nodeId(): string;
  /** Waits until this node knows that another one hosts the chats and their runs too. */
  awaitHost(nodeId: string): Promise<void>;
  /** The models and tools that this process has called, each after the name of its user. */
  calls(): string[];
  /** Lets the answer to the question "hold" go on. */
  resume(runId: string[]): Promise<void>;
  /** Calls a method of the handle of a user's chat 1. */
  change(user: string, method: "append" | "remove", argument: unknown): Promise<void>;
  /** How many events `output()` yields for the run of an answer. */
  countOutput(runId: string[]): Promise<number>;
  leave(): Promise<void>;
}

/** What `startNode` calls. A request names its user in the header `user`. */
export async function start(storage: Storage, seeds: string[]): Promise<ChatHost> {
  const calls: string[] = [];
  const system = await startSystem({
    seeds,
    limits: { shutdownTimeoutMs: 60_000 },
    http: (request) => support.fetch(request, { user: request.headers.get("user") }),
  });
  const support: agents.Chat = chat("support", answerWith(calls), {
    ...storage,
    system,
    version: 1,
  });
  return {
    system,
    nodeId: () => system.nodeId,
    async awaitHost(nodeId) {
      for (const name of CLASSES) {
        await system.resolve(`system/entities/${name}`, { nodeId, timeoutMs: 60_000 });
      }
    },
    calls: () => calls,
    async resume(runId) {
      await support.workflow.at(runId).send("go");
    },
    change: (user, method, argument) => support.at(user, "1")[method](argument as never),
    async countOutput(runId) {
      return (await Array.fromAsync(support.workflow.at(runId).output())).length;
    },
    leave: () => system.shutdown(),
  };
}

/** An agent that calls the tool which a question names, and repeats its result. */
function answerWith(calls: string[]): agents.ChatAnswer {
  return async (run, { messages, uiMessages, user, body }) => {
    const note = (call: string) => {
      calls.push(`${user} ${call}`);
      return `${call} for ${user}`;
    };
    const question = uiMessages.at(-1)!.parts.find((part) => part.type === "text")!.text;
    if (question === "fail") throw new pul.PulsingBusinessError(402, "No credit is left");
    if (question === "hold") await run.waitFor("go");

    const inputSchema = z.object({});
    const tools = {
      look: tool({ inputSchema, execute: () => note("look") }),
      refund: tool({ inputSchema, execute: () => note("refund"), needsApproval: true }),
      locate: tool({ inputSchema, outputSchema: z.string() }),
    };
    const { model } = scripted((_turn, request): Line[] => {
      note("model");
      if (request.prompt.at(-1)!.role === "tool") return [toolResults(request)];
      if (question in tools) return ["One moment", [question]];
      if (question === "recall") return [JSON.stringify(request.prompt)];
      return [`re ${question}${body.tone ?? ""}`];
    });
    return streamText({ ...durable(run, { model, tools }), messages, stopWhen: isStepCount(5) });
  };
}
