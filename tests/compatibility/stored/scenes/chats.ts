/** Chats with tools, files and failures, and answers that wait for a user, a page or each other. */

import assert from "node:assert/strict";
import { isStepCount, streamText, tool, type UIMessage } from "ai";
import { z } from "zod";
import type * as agents from "../../../../lib/ai/mod.ts";
import { type Line, scripted, toolResults } from "../../../ai/script.ts";
import { entry, pul } from "../../released/package.ts";
import { assertCalls, byName, reach, type Scene, type Stage, until } from "../scene.ts";
import { message, Visitor } from "../visitor.ts";

const { chat, durable } = await entry<typeof agents>("ai");

const USERS = ["talker", "approver", "traveller", "hurrier"];
/** The data of three photos, in base64. */
const LARGE = "cGFyY2Vs".repeat(500);
const SMALL = "bGFiZWxz".repeat(50);
const REFUSED = "cmVmdXNlZCEh";

export function declare(stage: Stage): Scene {
  const options = { ...stage.place, version: 1 };
  // Today there is no room for all photos, which only their stored sizes can show.
  const bounds = stage.node === "today" && { maxHistoryFileBytes: LARGE.length + 200 };
  const support = chat("support", answerWith(stage.calls), { ...options, ...bounds });
  const [talker, approver, traveller, hurrier] = USERS.map((user) => new Visitor(support, user));

  return {
    async write() {
      await new Visitor(support, "talker", "2").ask("hello");
      await talker!.ask(photo("large", LARGE));
      await talker!.ask("look");
      await talker!.ask(photo("fail", REFUSED));
      await talker!.ask(photo("small", SMALL));
      await approver!.ask("refund");
      await traveller!.ask("locate");
      for (const visitor of [talker, approver, traveller]) await visitor!.settle();
      await hurrier!.begin("hold");
      await hurrier!.settle();
      await hurrier!.begin("next", { tone: "!" });
      await until(async () => (await talker!.list()).length === 2);
    },

    read: () =>
      byName(USERS, async (user) => {
        const visitor = new Visitor(support, user);
        const list = (await visitor.list()).map(({ id, title }) => ({ id, title }));
        const messages = await visitor.messages();
        if (user !== "talker") return { list, messages };
        // Since 0.5.0, the output of a finished answer is packed.
        const output = await Array.fromAsync(visitor.runOf(messages[3]!).output());
        return { list, messages, output };
      }),

    async finish() {
      const failed = (await talker!.messages())[4]!;
      assert.match(await talker!.ask(failed), /"errorText":"No credit is left"/);
      await talker!.ask("recall");
      const prompt = (await talker!.lines()).at(-1)!;
      assert.match(prompt, /look.*tool-call.*tool-result.*re small.*recall/);
      // Of a question that has failed, 0.4.0 withholds only the files.
      assert.equal(prompt.includes('"fail"'), !stage.has("0.5.0"));
      assert.deepEqual([LARGE, REFUSED, SMALL].filter((data) => prompt.includes(data)), [SMALL]);
      await support.at("talker", "2").$delete();
      await until(async () => (await talker!.list()).length === 1);

      await approver!.approve();
      await approver!.expect("refund", "One moment|refund output-available|refund for approver");

      const asking = (await traveller!.messages()).at(-1)!;
      const [, toolCallId] = /"toolCallId":"(.*?)"/.exec(await traveller!.resume())!;
      const parts = [{
        type: "tool-locate",
        toolCallId,
        state: "output-available",
        input: {},
        output: "Oslo",
      }];
      await traveller!.ask({ ...asking, parts } as UIMessage, { messageId: asking.id });
      await traveller!.expect("locate", "One moment|locate output-available|Oslo");

      await hurrier!.runOf((await hurrier!.messages())[1]!).send("go");
      await hurrier!.expect("hold", "re hold", "next", "re next!");
      for (const one of [talker, traveller, hurrier]) await reach(await one!.lastRun(), "done");
      const models = [...USERS, "hurrier"].map((user) => `${user} model`);
      assertCalls(stage, [...models, "approver refund"]);
    },
  };
}

function photo(id: string, data: string): UIMessage {
  const file = {
    type: "file",
    mediaType: "image/png",
    url: `data:image/png;base64,${data}`,
  } as const;
  return { id, role: "user", parts: [file, ...message("user", id).parts] };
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
