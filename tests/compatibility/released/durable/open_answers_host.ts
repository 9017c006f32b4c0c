/**
 * A node whose answers can be held in a call of the model or a tool. Today and 0.6.0 run this same
 * file, each with the version of `ai` in its own lock file.
 *
 * @module
 */

import * as ai from "ai";
import { z } from "zod";
import type * as agents from "../../../../lib/ai/mod.ts";
import type { ActorSystem, WorkflowContext } from "../../../../mod.ts";
import { type Line, outline, scripted, toolResults } from "../../../ai/script.ts";
import { entry, pul, startSystem } from "../package.ts";
import type { Storage } from "../stateful_host.ts";

const { chat, durable } = await entry<typeof agents>("ai");

/** The calls that every answer makes, in this order. `refund` needs an approval. */
export const CALLS = ["model0", "look", "count", "model1", "refund", "model2"] as const;

/** Where an answer stays open on the first node. */
export type Place = typeof CALLS[number] | "approval";

/** A chat, or a workflow with `generateText`. */
export type Kind = "chat" | "agent";

/** What tests let the node do. Each place has one answer of each kind. */
export interface OpenAnswersHost {
  readonly system: ActorSystem;
  /** Begins an answer. A chat first gets a whole turn, so that its answer has a history. */
  begin(kind: Kind, place: Place): Promise<void>;
  /** Approves the refund, if the answer waits for that now. Returns whether it does. */
  approve(kind: Kind, place: Place): Promise<boolean>;
  /** Whether the answer waits for an approval. */
  isAsking(kind: Kind, place: Place): Promise<boolean>;
  /** The {@link CALLS} that this process has begun for an answer. */
  calls(kind: Kind, place: Place): string[];
  /** The outline of the answer if it has ended, and otherwise the status of its run. */
  outcome(kind: Kind, place: Place): Promise<unknown>;
  leave(): Promise<void>;
}

/** What `startNode` calls. With `holds`, the call at the place of each answer never ends. */
export async function start(
  storage: Storage,
  { holds }: { holds: boolean },
): Promise<OpenAnswersHost> {
  const begun = new Map<string, string[]>();
  const system = await startSystem({ limits: { shutdownTimeoutMs: 500 } });
  const options = { ...storage, system, version: 1 };

  function settingsOf(run: WorkflowContext, kind: Kind, place: string) {
    async function note(call: string): Promise<string> {
      const key = `${kind} ${place}`;
      begun.set(key, [...begun.get(key) ?? [], call]);
      if (holds && call === place) await new Promise(() => {});
      return `${call} done`;
    }
    return agentOf(run, note);
  }

  const support = chat("support", (run, { messages, user }) => {
    if (messages.length === 1) return "Hello";
    return ai.streamText({ ...settingsOf(run, "chat", user), messages });
  }, options);
  const agent = pul.workflow("agent", async (run, place: string) => {
    return (await ai.generateText({ ...settingsOf(run, "agent", place), prompt: "Refund" })).text;
  }, options);

  async function runOf(kind: Kind, place: Place) {
    if (kind === "agent") return agent.at(place);
    const answer = (await support.at(place, "1").messages())[3];
    return support.workflow.at([place, "1", answer?.id ?? "none"]);
  }

  async function approvalOf(kind: Kind, place: Place): Promise<string | undefined> {
    const { waitingFor } = await (await runOf(kind, place)).status();
    return waitingFor.find((name) => name.startsWith("approval:"));
  }

  return {
    system,
    async begin(kind, place) {
      if (kind === "agent") return void await agent.at(place).start(place);
      await support.at(place, "1").send("Hi");
      const messages = [{ id: "q", role: "user", parts: [{ type: "text", text: "Refund" }] }];
      const request = new Request("http://chat.invalid/api/chat", {
        method: "POST",
        headers: { "content-type": "application/json" },
        body: JSON.stringify({ id: "1", messages }),
      });
      await (await support.fetch(request, { user: place })).body?.cancel();
    },
    async approve(kind, place) {
      const event = await approvalOf(kind, place);
      if (event !== undefined) await (await runOf(kind, place)).send(event, true);
      return event !== undefined;
    },
    isAsking: async (kind, place) => await approvalOf(kind, place) !== undefined,
    calls: (kind, place) => begun.get(`${kind} ${place}`) ?? [],
    async outcome(kind, place) {
      const status = await (await runOf(kind, place)).status();
      if (status.state !== "done") return status;
      if (kind === "agent") return await agent.at(place).result();
      return outline((await support.at(place, "1").messages())[3]!);
    },
    leave: () => system.shutdown(),
  };
}

/** An agent that makes the {@link CALLS} and an invalid call, and repeats its last result. */
function agentOf(run: WorkflowContext, note: (call: string) => Promise<string>) {
  const inputSchema = z.object({});
  const tools = {
    look: ai.tool({ inputSchema, execute: () => note("look") }),
    count: ai.tool({ inputSchema, execute: () => note("count") }),
    refund: ai.tool({ inputSchema, execute: () => note("refund"), needsApproval: true }),
  };
  const broken = { type: "tool-call", toolCallId: "broken", toolName: "look", input: "{" } as const;
  const { model } = scripted((_turn, request): Line[] => {
    const turn = request.prompt.filter(({ role }) => role === "tool").length;
    const begin = () => note(`model${turn}`);
    if (turn === 0) return ["One moment", begin, ["look"], ["count"], broken];
    return turn === 1 ? ["Found", begin, ["refund"]] : [toolResults(request), begin];
  });
  return { ...durable(run, { model, tools }), stopWhen: ai.isStepCount(5), toolCallConcurrency: 1 };
}
