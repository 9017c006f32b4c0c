/** A model with a small context window, whose template may demand alternating roles. */

import * as ai from "ai";
import type { Model, ModelRequest, Prompt } from "../../../lib/ai/model_parts.ts";

/** What llama.cpp answers. */
export const TOO_LONG = "the request exceeds the available context size, try increasing it";
const WRONG_ROLES = "Conversation roles must alternate user/assistant/user/assistant/...";

export interface Limits {
  /** The most characters of texts and tool results. */
  readonly window?: number;
  readonly mustAlternate?: boolean;
  /** Whether a refusal is a part of the stream, and not a status. */
  readonly isInStream?: boolean;
}

/** Wraps a model, and returns the requests that it has refused. */
export function limited(inner: Model, limits: Limits): { model: Model; refused: ModelRequest[] } {
  const refused: ModelRequest[] = [];
  function check(request: ModelRequest): void {
    const message = faultOf(request.prompt, limits);
    if (message === undefined) return;
    refused.push(request);
    throw new ai.APICallError({ message, url: "", requestBodyValues: {}, statusCode: 400 });
  }
  const middleware: ai.LanguageModelMiddleware = {
    async wrapGenerate({ params, doGenerate }) {
      check(params);
      return await doGenerate();
    },
    async wrapStream({ params, doStream }) {
      try {
        check(params);
      } catch (error) {
        if (!limits.isInStream) throw error;
        return {
          stream: ai.simulateReadableStream({ chunks: [{ type: "error", error }], ...NOW }),
        };
      }
      return await doStream();
    },
  };
  return { model: ai.wrapLanguageModel({ model: inner, middleware }), refused };
}

const NOW = { initialDelayInMs: null, chunkDelayInMs: null };

function faultOf(prompt: Prompt, { window = Infinity, mustAlternate }: Limits): string | undefined {
  if (mustAlternate && !alternates(prompt)) return WRONG_ROLES;
  const parts = prompt.flatMap(({ content }) => [...content].map(Object));
  const texts = parts.map((part) => part.text ?? part.output?.value ?? "");
  return texts.join("").length > window ? TOO_LONG : undefined;
}

/** Mistral's rule, which skips a first system message, tool calls and their results. */
function alternates(prompt: Prompt): boolean {
  const counted = prompt.filter(({ role, content }, index) =>
    (role !== "system" || index > 0) && ![...content].some((part) => Object(part).toolCallId)
  );
  return counted.every(({ role }, index) => role === (index % 2 === 0 ? "user" : "assistant"));
}
