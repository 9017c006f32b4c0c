/** The model, and how much of a conversation it gets. */

import * as pul from "@pulsing/core";
import * as ai from "ai";
import { chatModel } from "./settings.ts";

/** Each run stores its history, so this bounds what an answer takes on disk. */
const MAX_HISTORY_CHARACTERS = 200_000;

/** The newest messages that fit, without their photos. */
export function historyForModel(messages: ai.UIMessage[]): ai.UIMessage[] {
  const history = messages.map((message) => ({
    ...message,
    parts: message.parts.filter(({ type }) => type !== "file"),
  }));
  while (JSON.stringify(history).length > MAX_HISTORY_CHARACTERS) history.shift();
  return history;
}

type Model = ReturnType<typeof ai.wrapLanguageModel>;
type Request = Parameters<Model["doStream"]>[0];

/** Its middleware runs inside the step that `durable` makes. */
export const model = ai.wrapLanguageModel({
  model: chatModel,
  middleware: { wrapStream: ({ model, params }) => stream(model, params) },
});

/** Forgets old turns until the model has room. Another refusal ends the run; the rest is retried. */
async function stream(
  model: Model,
  request: Request,
): Promise<Awaited<ReturnType<Model["doStream"]>>> {
  try {
    return await model.doStream(request);
  } catch (error) {
    if (!ai.APICallError.isInstance(error) || error.isRetryable || !error.statusCode) throw error;
    if (!/context.(size|length|window)/i.test(error.message)) {
      console.error(`The model's server says: ${error.message}`); // not for the user's eyes
      const message = `The model's server has refused the request with status ${error.statusCode}.`;
      throw new pul.PulsingBusinessError("refused", message);
    }
    const questions = request.prompt.filter(({ role }) => role === "user");
    if (questions.length < 2) {
      throw new pul.PulsingBusinessError("too-long", "This message is too long for the model.");
    }
    const middle = request.prompt.indexOf(questions[questions.length >> 1]);
    return await stream(model, { ...request, prompt: request.prompt.slice(middle) });
  }
}
