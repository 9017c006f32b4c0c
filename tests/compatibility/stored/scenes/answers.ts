/** Answers of agents and chats that are open in a call of the model or a tool, or at an approval. */

import assert from "node:assert/strict";
import * as ai from "ai";
import { z } from "zod";
import type * as agents from "../../../../lib/ai/mod.ts";
import type { WorkflowContext, WorkflowRun } from "../../../../mod.ts";
import { type Line, outline, scripted, toolResults } from "../../../ai/script.ts";
import { entry, pul } from "../../released/package.ts";
import { hang, type Scene, type Stage, until, type Writer } from "../scene.ts";
import { Visitor } from "../visitor.ts";

const { chat, durable } = await entry<typeof agents>("ai");

/** The calls that every answer makes, in this order. `refund` needs an approval. */
const CALLS = ["model0", "look", "count", "model1", "refund", "model2"];

/** Each answer is named after its kind, and the place at which it stays open. */
const ANSWERS: Readonly<Record<Writer, readonly string[]>> = {
  killed: ["agent count", "agent approval", "agent model2", "chat model0", "chat refund"],
  stopped: ["agent look", "chat model1"],
};

const PAGE = [
  "One moment",
  "look output-available",
  "count output-available",
  "look output-error",
  "Found",
  "refund output-available",
  "refund done",
];

export function declare(stage: Stage, writer: Writer): Scene {
  const names = ANSWERS[writer].filter((name) => stage.has("0.4.0") || name.startsWith("agent"));

  function settingsOf(run: WorkflowContext, name: string) {
    return agentOf(run, async (call) => {
      stage.calls.push(`${name}: ${call}`);
      if (stage.node !== "today" && name.endsWith(call)) await hang();
      return `${call} done`;
    });
  }

  const agent = pul.workflow(`agent-${writer}`, async (run) => {
    return (await ai.generateText({ ...settingsOf(run, `${run.id}`), prompt: "Refund" })).text;
  }, stage.place);
  const desk = stage.has("0.4.0")
    ? chat(`desk-${writer}`, (run, { messages, user }) => {
      return ai.streamText({ ...settingsOf(run, user), messages });
    }, { ...stage.place, version: 1 })
    : undefined;

  async function runOf(name: string): Promise<Pick<WorkflowRun, "status" | "send" | "result">> {
    return name.startsWith("agent") ? agent.at(name) : await new Visitor(desk!, name).lastRun();
  }

  /** Approves what an answer asks for, until a condition holds. */
  async function advance(name: string, isThere: (state: string, event?: string) => boolean) {
    const run = await runOf(name);
    await until(async () => {
      const { state, waitingFor: [event] } = await run.status();
      if (isThere(state, event)) return true;
      if (event !== undefined) await run.send(event, true, { id: event });
      return false;
    });
  }

  return {
    async write() {
      for (const name of names) {
        if (name.startsWith("agent")) await agent.at(name).start();
        else await new Visitor(desk!, name).begin("Refund");
        const place = name.split(" ")[1];
        await advance(name, (state) => {
          return place === "approval"
            ? state === "waiting"
            : stage.calls.includes(`${name}: ${place}`);
        });
      }
    },

    read: () => Promise.resolve({}), // nearly all go on at once

    async finish() {
      await Promise.all(names.map(async (name) => {
        await advance(name, (state) => state === "done" || state === "failed");
        const result = await (await runOf(name)).result();
        if (name.startsWith("agent")) assert.equal(result, "refund done");
        else assert.deepEqual(outline((await desk!.at(name, "1").messages())[1]!), PAGE);
        // Of the earlier calls, only the one that was open is made again.
        const open = name.split(" ")[1]!.replace("approval", "refund");
        const rest = CALLS.slice(CALLS.indexOf(open)).map((call) => `${name}: ${call}`);
        assert.deepEqual(stage.calls.filter((call) => call.startsWith(name)), rest);
      }));
    },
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
