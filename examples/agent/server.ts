/** An agent whose answers survive reloads, crashes and deploys. `chat` keeps the conversations. */

import { chat, durable } from "@pulsing/core/ai";
import { isStepCount, streamText } from "ai";
import { model } from "./model.ts";
import { pageTools, toolsOf } from "./tools.ts";

const MAX_MODEL_CALLS = 10;

export const Agent = chat("agent", (run, { messages, user }) =>
  streamText({
    ...durable(run, { model, tools: { ...toolsOf(user), ...pageTools } }),
    messages,
    stopWhen: isStepCount(MAX_MODEL_CALLS),
  }), { version: 1 });

/** Believes the name that a client gives. Check a session or a signed token here. */
export function identify(request: Request) {
  return /^Bearer (\w{1,64})$/.exec(request.headers.get("authorization") ?? "")?.[1];
}
