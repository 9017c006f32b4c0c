/**
 * The bodies that vLLM, llama.cpp and Ollama all understand, and what their answers mean.
 *
 * @module
 */

import type { ChatDelta, ChatMessage, ChatRequest, Embeddings, Usage } from "../model.ts";
import { type Fields, isAbsent, isCount, isFields, isListOf, isText } from "../type_guards.ts";
import { MAX_ID_LENGTH } from "./offer_format.ts";
import { broken, reported } from "./server_failure.ts";

/** Each model is an actor, whose name all nodes learn. */
const MAX_MODELS = 1_024;

/** The ids in an answer of `/models`. Ollama has `null` as the list while it has no model. */
export function modelIdsIn(body: unknown): readonly string[] {
  const list = isFields(body) && body["data"] !== undefined ? body["data"] ?? [] : undefined;
  if (!Array.isArray(list)) throw broken("its answer is no list of models; check the URL");
  const ids = new Set(list.map((model) => isFields(model) ? model["id"] : undefined));
  if (ids.size > MAX_MODELS) throw broken(`it lists more than ${MAX_MODELS} models`);
  return [...ids].filter(isText).filter((id) => id !== "" && id.length <= MAX_ID_LENGTH);
}

/** Who owns the models in an answer of `/models`. vLLM and llama.cpp name themselves there. */
export function ownerIn(body: unknown): unknown {
  const list = isFields(body) && body["data"];
  return Array.isArray(list) && isFields(list[0]) ? list[0]["owned_by"] : undefined;
}

/**
 * Always asks for a stream: only there can the router tell a slow answer from a stuck one.
 *
 * vLLM and llama.cpp are asked for counts with each token, so that an answer that is cut off has
 * them too. Other servers may refuse those fields.
 */
export function chatBody(model: string, request: ChatRequest, owner: unknown): Fields {
  return {
    ...request,
    model,
    messages: request.messages.map(withoutNulls).map(withBothReasonings),
    max_tokens: request.max_completion_tokens ?? request["max_tokens"], // Ollama reads only this
    stream: true,
    stream_options: {
      ...request.stream_options,
      include_usage: true,
      ...owner === "vllm" && { continuous_usage_stats: true },
    },
    ...owner === "llamacpp" && { timings_per_token: true },
  };
}

/** Clients send an answer back with `null` in its unset fields. llama.cpp fails on some of them. */
function withoutNulls(message: ChatMessage): ChatMessage {
  const set = Object.entries(message).filter(([key, value]) => value !== null || key === "content");
  return { ...Object.fromEntries(set), role: message.role };
}

/** Ollama reads earlier reasoning from `reasoning`, and llama.cpp from `reasoning_content`. */
function withBothReasonings(message: ChatMessage): ChatMessage {
  const text = message["reasoning_content"] ?? message["reasoning"];
  return isText(text) ? { reasoning: text, reasoning_content: text, ...message } : message;
}

/** Reads one chunk of a stream. The router checks the fields of the delta. */
export function deltaIn(chunk: unknown): ChatDelta {
  if (!isFields(chunk)) throw broken("it sent an event that is no JSON object");
  if (!isAbsent(chunk["error"]) || chunk["object"] === "error") throw reported(undefined, chunk);
  const { choices } = chunk;
  const usage = chunk["usage"] ?? usageIn(chunk["timings"]);
  const choice: unknown = Array.isArray(choices) ? choices[0] : undefined;
  const { delta, logprobs, finish_reason } = isFields(choice) ? choice : {} as Fields; // all absent
  // vLLM ends an answer like this when its engine gives it up.
  if (finish_reason === "abort" || finish_reason === "error") {
    throw broken(`it ended the answer with "${finish_reason}"`);
  }
  const fields: Record<string, unknown> = isFields(delta) ? { ...delta } : {};
  if (!isAbsent(logprobs)) fields["logprobs"] = logprobs;
  if (!isAbsent(finish_reason)) fields["finish_reason"] = finish_reason;
  if (!isAbsent(usage)) fields["usage"] = usage;
  return fields;
}

/** The counts so far in llama.cpp's `timings`, whose `prompt_n` leaves out the cached tokens. */
function usageIn(timings: unknown): Usage | undefined {
  const { prompt_n, cache_n = 0, predicted_n }: Fields = isFields(timings) ? timings : {};
  if (!isCount(prompt_n) || !isCount(cache_n) || !isCount(predicted_n)) return undefined;
  return {
    prompt_tokens: prompt_n + cache_n,
    completion_tokens: predicted_n,
    prompt_tokens_details: { cached_tokens: cache_n },
  };
}

/** Whether a delta has more than the role, which servers send before they generate. */
export function hasOutput({ role: _, usage: __, ...fields }: ChatDelta): boolean {
  return Object.values(fields).some((value) => !isAbsent(value) && value !== "");
}

/** Reads an answer of `/embeddings`, whose vectors may be in any order. */
export function embeddingsIn(body: unknown): Embeddings {
  const { data, usage } = isFields(body) ? body : {} as Fields; // all absent
  if (!Array.isArray(data) || !data.every(isEmbedding)) {
    throw broken("its answer is no list of embeddings");
  }
  const vectors = data.toSorted((one, other) => (one.index ?? 0) - (other.index ?? 0))
    .map(({ embedding }) => Float32Array.from(embedding));
  return { vectors, ...isFields(usage) && { usage } };
}

function isEmbedding(item: unknown): item is { index?: number; embedding: number[] } {
  return isFields(item) && isListOf(item["embedding"], Number.isFinite);
}
