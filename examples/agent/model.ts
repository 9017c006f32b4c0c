/** The model, and what happens when its server rejects a request. */

import * as pul from "@pulsing/core";
import * as ai from "ai";
import { chatModel } from "./settings.ts";
import { printLine } from "./terminal.ts";

type Model = ReturnType<typeof ai.wrapLanguageModel>;
type Request = Parameters<Model["doStream"]>[0];

/** Its middleware runs inside the step that `durable` makes. */
export const model = ai.wrapLanguageModel({
  model: chatModel,
  middleware: { wrapStream: ({ model, params }) => stream(model, params) },
});

/** Prints why a request is refused, and tells the user only the status. Outages are retried. */
async function stream(
  model: Model,
  request: Request,
): Promise<Awaited<ReturnType<Model["doStream"]>>> {
  try {
    return await model.doStream(request);
  } catch (error) {
    if (!ai.APICallError.isInstance(error) || error.isRetryable || !error.statusCode) throw error;
    printLine(`The model's server says: ${error.message}`); // not for the user's eyes
    // These may be about the history. `chat` then repeats the request with one that fits.
    if (error.statusCode === 400 || error.statusCode === 404) throw error;
    const message = `The model's server has refused the request with status ${error.statusCode}.`;
    throw new pul.PulsingBusinessError("refused", message);
  }
}
