/**
 * The workflows that 0.3.0 was the first to store: parents, runs under a limit, and a durable agent.
 *
 * @module
 */

import { stepCountIs, streamText, tool } from "ai";
import { z } from "zod";
import type * as agents from "../../../../lib/ai/mod.ts";
import type { ActorSystem, Workflow } from "../../../../mod.ts";
import { scripted, toolResults } from "../../../ai/script.ts";
import { entry, pul } from "../package.ts";
import type { Storage } from "../stateful_host.ts";

const { durable } = await entry<typeof agents>("ai");

/** What the workflows of one process share with its test. */
export interface Office {
  /** Each call of a step, a model or a tool, after the id of its run. */
  readonly calls: string[];
  /** Until the office opens, no queued run gets a slot, and the child of the kind "fails" fails. */
  isOpen: boolean;
}

type ChildKind = "ends" | "waits" | "fails";

/** The workflows by their names. */
export interface Team {
  readonly child: Workflow<[ChildKind], string>;
  readonly parent: Workflow<[ChildKind], string[]>;
  readonly limited: Workflow<[], void>;
  readonly agent: Workflow<[], string>;
}

/** Declares the workflows on a node. */
export function declareTeam(system: ActorSystem, storage: Storage, office: Office): Team {
  const options = { ...storage, system };
  const note = ({ id }: { readonly id: unknown }, what: string) => {
    office.calls.push(`${id} ${what}`);
  };

  const child = pul.workflow("child", async (run, kind: ChildKind) => {
    await run.step("prepare", () => note(run, "prepare"));
    const answer = kind === "waits" ? String(await run.waitFor("answer")) : kind;
    await run.step("deliver", () => {
      if (kind === "fails" && !office.isOpen) throw new Error("closed");
      note(run, "deliver");
    }, { attempts: 1 });
    return answer;
  }, options);

  const parent = pul.workflow("parent", async (run, kind: ChildKind) => {
    const first = await run.child("first", child, { args: ["ends"] });
    const second = await run.child("second", child, { args: [kind] });
    const third = await run.child("third", child, { args: ["ends"] });
    return [first, second, third];
  }, options);

  const concurrency = { perKey: () => office.isOpen ? 1 : 0 };
  const limited = pul.workflow("limited", async (run) => {
    await run.step("work", () => note(run, "work"));
  }, { ...options, concurrency });

  const agent = pul.workflow("agent", async (run) => {
    const { model } = scripted((turn, request) => {
      note(run, `model ${turn}`);
      if (turn === 0) return ["Let me look.", ["look", { order: 7 }]];
      return turn === 1 ? [["refund", { order: 7 }]] : [`Done: ${toolResults(request)}`];
    });
    const inputSchema = z.object({ order: z.number() });
    const act = (verb: string) => ({ order }: { order: number }) => {
      note(run, verb);
      return `${verb} ${order}`;
    };
    const tools = {
      look: tool({ inputSchema, execute: act("look") }),
      refund: tool({ inputSchema, execute: act("refund"), needsApproval: true }),
    };
    const settings = durable(run, { model, tools });
    return await streamText({ ...settings, prompt: "Refund it", stopWhen: stepCountIs(5) }).text;
  }, options);

  return { child, parent, limited, agent };
}
