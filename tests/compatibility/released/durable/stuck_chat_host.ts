/**
 * A node with a chat for each way in which a provider refuses a history. Today and the releases
 * since 0.6.0 run this same file.
 *
 * @module
 */

import { generateText, isStepCount, type UIMessage } from "ai";
import type * as agents from "../../../../lib/ai/mod.ts";
import type { ActorSystem } from "../../../../mod.ts";
import {
  filter,
  noUserAfterTool,
  OBJECT_INPUTS,
  type Rule,
  Shop,
  window,
} from "../../../ai/providers/picky.ts";
import { entry, startSystem } from "../package.ts";
import type { Storage } from "../stateful_host.ts";

const { chat, durable } = await entry<typeof agents>("ai");

const LM_STUDIO = "Trying to keep the first 9 tokens";

export type User =
  | "input"
  | "question"
  | "many"
  | "failed"
  | "open"
  | "result"
  | "roles"
  | "minute"
  | "context"
  | "large"
  | "summary";

/** The rule of each user's provider. */
const RULES: Record<User, Rule> = {
  input: OBJECT_INPUTS,
  question: filter(),
  many: filter(),
  failed: filter(),
  open: filter(),
  result: filter(),
  roles: noUserAfterTool(),
  minute: window(1_000, 429, "Request too large for gpt-4o on tokens per min (TPM)"),
  context: window(1_000, 400, LM_STUDIO),
  large: window(2_000),
  summary: filter(),
};

/** What tests let the node do with the chat 1 of a user. */
export interface StuckChatHost {
  readonly system: ActorSystem;
  /** Returns a "." for each answer that has ended or waits, and an "X" for each failure. */
  ask(user: User, ...texts: string[]): Promise<string>;
  /** Approves, and waits for the end of the answer. */
  finish(user: User): Promise<void>;
  /** Retries the last answer, and waits for its end. The provider may stop refusing first. */
  retry(user: User, provider?: "accepting"): Promise<void>;
  /** The last request that this node's model has accepted. */
  lines(user: User): string[];
  /** The tools that have run on this node. */
  runs(user: User): string[];
  /** How many requests `summarize` has made on this node. */
  summaryCount(): number;
  leave(): Promise<void>;
}

/** What `startNode` calls. */
export async function start(storage: Storage): Promise<StuckChatHost> {
  const system = await startSystem({ limits: { shutdownTimeoutMs: 60_000 } });
  const shops = new Map(Object.entries(RULES).map(([user, rule]) => [user, new Shop(rule)]));
  const summarizer = new Shop(window(0, 400, LM_STUDIO));
  const answer: agents.ChatAnswer<UIMessage, string> = (run, asked) => {
    const shop = shops.get(asked.user)!;
    if (!["failed", "open"].includes(asked.user)) return shop.answerWith(durable)(run, asked);
    const settings = durable(run, { model: shop.model, tools: shop.tools });
    const { messages } = asked;
    return generateText({ ...settings, messages, stopWhen: isStepCount(5) }).then(({ text }) =>
      text
    );
  };
  const long = chat("long", answer, { ...storage, system, version: 1 });
  const support = chat("support", answer, {
    ...storage,
    system,
    version: 1,
    maxHistory: 12,
    summarize: async (run, { messages }) =>
      (await generateText({ ...durable(run, { model: summarizer.model }), messages })).text,
  });

  async function post(user: User, text: string): Promise<string> {
    const message = { id: crypto.randomUUID(), role: "user", parts: [{ type: "text", text }] };
    const request = new Request("http://localhost/api/chat", {
      method: "POST",
      headers: { "content-type": "application/json" },
      body: JSON.stringify({ id: "1", messages: [message] }),
    });
    return await (await (user === "many" ? long : support).fetch(request, { user })).text();
  }

  return {
    system,
    async ask(user, ...texts) {
      let outcomes = "";
      for (const text of texts) {
        outcomes += /"type":"error"/.test(await post(user, text)) ? "X" : ".";
      }
      return outcomes;
    },
    async finish(user) {
      const handle = support.at(user, "1");
      const { id } = (await handle.messages()).at(-1)!;
      for (const approval of await handle.approvals()) await handle.approve(approval.id, true);
      await support.workflow.at([user, "1", id]).$with({ timeoutMs: 60_000 }).result();
    },
    async retry(user, provider) {
      if (provider === "accepting") shops.get(user)!.rules = [];
      const { id } = (await support.at(user, "1").messages()).at(-1)!;
      const run = support.workflow.at([user, "1", id]).$with({ timeoutMs: 60_000 });
      await run.retry();
      await run.result();
    },
    lines: (user) => shops.get(user)!.lines,
    runs: (user) => shops.get(user)!.runs,
    summaryCount: () => summarizer.refused.length,
    leave: () => system.shutdown(),
  };
}
