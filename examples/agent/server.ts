/**
 * An agent whose answers survive reloads, crashes and deploys. Each answer is a run of a workflow.
 */

import * as pul from "@pulsing/core";
import { durable, readAnswer } from "@pulsing/core/ai";
import { gateway } from "@pulsing/core/gateway";
import * as ai from "ai";
import { z } from "zod";
import { historyForModel, model } from "./model.ts";
import { toolsOf } from "./tools.ts";

const MAX_MODEL_CALLS = 10;

export const Conversation = pul.entity(
  class Conversation {
    messages = pul.storedList<ai.UIMessage>();
    places = pul.storedMap<number>();

    /** Adds or replaces each message, so a step may repeat it. */
    async save(...messages: ai.UIMessage[]) {
      for (const message of messages) {
        const place = await this.places.get(message.id);
        if (place === undefined) this.places.set(message.id, this.messages.push(message) - 1);
        else this.messages.set(place, message);
      }
    }
    recent() {
      return this.messages.slice(-50);
    }
    async before(id: string) {
      const end = await this.places.get(id) ?? 0;
      return await this.messages.slice(Math.max(0, end - 50), end);
    }
  },
  { readOnly: ["recent", "before"] },
);

export const Answer = pul.workflow("answer", async (run, question: ai.UIMessage) => {
  const [user, id] = run.id;
  const conversation = Conversation.at(user);
  const history = await run.step("open", async () => {
    // The empty answer tells a page what to resume.
    await conversation.save(question, { id, role: "assistant", parts: [] });
    return historyForModel(await conversation.before(question.id));
  });
  const result = ai.streamText({
    ...durable(run, { model, tools: toolsOf(user) }),
    messages: await ai.convertToModelMessages([...history, question]),
    stopWhen: ai.isStepCount(MAX_MODEL_CALLS),
  });
  return await readAnswer(run, result, { save: (answer) => conversation.save(answer) });
}, { version: 1, keepMs: 7 * 24 * 3_600_000 });

/** Believes the name that a client gives. Check a session or a signed token here. */
export function identify(request: Request) {
  return /^Bearer (\w{1,64})$/.exec(request.headers.get("authorization") ?? "")?.[1];
}

const text = z.object({ type: z.literal("text"), text: z.string().max(20_000) });
const photo = z.object({
  type: z.literal("file"),
  mediaType: z.string().regex(/^image\/\w+$/),
  url: z.string().startsWith("data:image/"), // the SDK would download any other URL
});
const message = z.object({
  id: z.string().max(64),
  role: z.literal("user"),
  parts: z.array(z.union([text, photo])).min(1).max(2),
});
const decision = z.object({ approved: z.boolean() });

export const app = gateway({
  entities: { Conversation: ["recent"] },
  workflows: {
    answer: {
      start: z.tuple([message]),
      send: z.tuple([z.string(), decision, z.object({ id: z.string() }).optional()]),
      ...{ output: true, status: true, result: true, cancel: true },
    },
  },
  limits: { maxBodyBytes: 8 * 1024 * 1024 }, // room for a photo
  identify,
  allow: ({ user, kind, key }) =>
    kind === "entity" ? key === user : Array.isArray(key) && key.length === 2 && key[0] === user,
});
