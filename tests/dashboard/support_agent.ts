/** An agent with reasoning, a tool, children and an approval, for the views of a run. */

import { streamText, tool } from "ai";
import { z } from "zod";
import { durable, readAnswer } from "../../lib/ai/mod.ts";
import * as pul from "../../mod.ts";
import { finish, type Line, reasoning, scripted } from "../ai/script.ts";

const MAIL = {
  to: "ann@example.com",
  subject: "Your order 1042",
  text: "Your parcel is lost, so we are sending a new one. It arrives on Friday.",
};

const TURNS: Line[][] = [
  [
    ...reasoning("The order will show the carrier, and the last scan of the parcel."),
    "I will look at the order first.",
    ["findOrder", { id: 1042 }],
    finish({ input: 731, output: 56 }),
  ],
  [
    "The parcel has not moved for nine days.",
    ["ask", { topic: "carrier" }],
    finish({ input: 902, cached: 704, output: 41 }),
  ],
  [["sendMail", MAIL], finish({ input: 1_140, cached: 896, output: 63 })],
  ["The mail is on its way.", finish({ input: 1_227, output: 40 })],
];

/** Declares the workflow `support`, whose run waits for the approval of a mail. */
export function declareSupport(
  system: pul.ActorSystem,
  pause: (ms: number) => unknown = () => {},
): pul.Workflows<[string]> {
  const options = { system, backend: "memory" } as const;
  const Expert = pul.workflow("expert", async (run, prompt: string) => {
    const lines = [
      () => pause(900),
      "The carrier has lost it.",
      finish({ input: 48_000, output: 300 }),
    ];
    return await streamText({ ...durable(run, { model: scripted(() => lines).model }), prompt })
      .text;
  }, options);
  const { model } = scripted((turn) => [() => pause(500), ...TURNS[turn]!], "qwen3");
  return pul.workflow("support", async (run, prompt: string) => {
    const tools = {
      findOrder: tool({
        inputSchema: z.object({ id: z.number() }),
        async execute({ id }) {
          await pause(200);
          return {
            id,
            state: "shipped",
            lastScan: "9 days ago",
            items: ["teapot"],
            customer: MAIL.to,
          };
        },
      }),
      ask: tool({
        inputSchema: z.object({ topic: z.string() }),
        execute: ({ topic }) => run.child("ask", Expert, { args: [topic] }),
      }),
      sendMail: tool({
        inputSchema: z.object({ to: z.string(), subject: z.string(), text: z.string() }),
        needsApproval: true,
        execute: () => "sent",
      }),
    };
    const agent = durable(run, { model, tools, inWorkflow: ["ask"] });
    await readAnswer(run, streamText({ ...agent, prompt, stopWhen: () => false }));
  }, options);
}
