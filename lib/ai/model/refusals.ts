/**
 * Recognizes the errors with which a model's server refuses a chat's history: it is too long for
 * the model, or the user and the assistant do not alternate in it. A chat can mend both, and then
 * send the request again (`history_fit.ts`).
 *
 * The errors are recognized by their text. The HTTP status does not identify them: it may be 400,
 * 500, or 200 with an error in the stream.
 *
 * Not every server has both refusals. Ollama silently leaves out the oldest messages, so it can
 * refuse only a last message that is too long by itself. OpenAI is not known to refuse any order of
 * users' and assistants' messages.
 *
 * @module
 */

import { isText } from "../../base/options.ts";
import { propertiesOf } from "../../base/properties.ts";
import { causeChain } from "../../services/workflow/journal/error_fields.ts";

/** Why a server has refused a history. */
export type Refusal = "too-long" | "roles";

/** The field of an error that has its refusal. Journals store it, so its spelling is fixed. */
const FIELD = "historyRefusal";

/**
 * What servers answer, each with its source. `owner/name#1` is an issue on GitHub that quotes the
 * answer. The first row that matches decides.
 *
 * The first rows are for servers that add `max_tokens` to the prompt. They capture it as `output`,
 * and the size of the context as `limit`.
 */
const REFUSALS: readonly (readonly [Refusal, RegExp])[] = [
  // vLLM: vllm-project/vllm#20409 and vllm-project/vllm#42474
  [
    "too-long",
    /length is (?<limit>\d+) .{0,99}?\b(?<output>\d+) (in the completion|output tokens)/s,
  ],
  // vLLM: stepfun-ai/Step-Audio-R1#3
  ["too-long", /is too large: (?<output>\d+)\. .{0,30}context length is (?<limit>\d+)/],
  // Anthropic: anthropics/claude-code#408
  ["too-long", /exceed context limit:\s+\d+ \+ (?<output>\d+) > (?<limit>\d+)/],

  // llama.cpp: build 9222 answers 400, and ggml-org/llama.cpp#15780 shows 500. Its "Context size
  // has been exceeded" is left out: parallel requests have filled their cache, so a retry helps.
  ["too-long", /exceeds the available context size/],
  // vLLM: vllm/renderers/params.py. OpenAI's chat completions: Nutlope/aicommits#259
  ["too-long", /maximum context length is \d+ tokens/],
  // vLLM, with images: EvolvingLMMs-Lab/lmms-eval#711
  ["too-long", /is longer than the maximum model length/],
  // Ollama: llm/llama_server.go
  ["too-long", /prompt is longer than the context length/],
  // Ollama with MLX: x/mlxrunner/pipeline.go
  ["too-long", /exceeds the model's maximum context length/],
  // OpenAI's responses, also in a stream: anomalyco/opencode#6071
  ["too-long", /input exceeds the context window/],
  // OpenAI's GPT-5: cline/cline#5474
  ["too-long", /Input tokens exceed the configured limit/],
  // The code that OpenAI gives these errors. A model actor behind our router can throw it too.
  ["too-long", /\bcontext_length_exceeded\b/],
  // Anthropic: anthropics/claude-code#12186
  ["too-long", /prompt is too long: \d+ tokens/],
  // Google: google-gemini/gemini-cli#13006
  ["too-long", /input token count .{0,20}exceeds the maximum number of tokens/],

  // The templates of Gemma and Mistral, which llama.cpp, vLLM and Ollama run: idiap/sdialog#122 and
  // mistralai/mistral-vibe#1006. Anthropic, before it joined such messages itself: etkecc/baibot#13
  ["roles", /roles must alternate/],
  // Anthropic, also in the past: lobehub/lobehub#1601
  ["roles", /first message must use the \\?"user\\?" role/],
  // Google's early models: src/providers/google/chatComplete.ts in Portkey-AI/gateway quotes it
  ["roles", /multiturn requests alternate between user and model/],
];

/**
 * Returns why a server has refused the history of a request, if that is what an error says.
 *
 * If `max_tokens` reserves more than half of the context, the history is not to blame. Cutting it
 * would hide that mistake, and leave a chat with hardly any memory.
 *
 * @param error What a model has thrown, the `error` of a part of its stream, or the stored copy of
 * either. A middleware may have wrapped it.
 */
export function refusalOf(error: unknown): Refusal | undefined {
  const chain = [error, ...causeChain(error).slice(1)];
  const noted = chain.map((one) => propertiesOf(one)[FIELD]).find(isRefusal);
  if (noted !== undefined) return noted;
  const text = chain.flatMap(textsOf).join("\n");
  for (const [refusal, pattern] of REFUSALS) {
    const match = pattern.exec(text);
    if (match === null) continue;
    const { output = 0, limit = Infinity } = match.groups ?? {};
    return Number(output) > Number(limit) / 2 ? undefined : refusal;
  }
  return undefined;
}

/**
 * Notes the refusal in an error, before the model's workflow step stores that error. The stored
 * copy loses a long `responseBody`, so a replay could not recognize the refusal by its text.
 */
export function withRefusal(error: unknown): unknown {
  const refusal = refusalOf(error);
  if (refusal !== undefined && error instanceof Error) Reflect.set(error, FIELD, refusal);
  return error;
}

function isRefusal(value: unknown): value is Refusal {
  return value === "too-long" || value === "roles";
}

/**
 * Returns the texts of an error that may name a refusal. They include the response's body, since a
 * provider's package extracts no message from a body whose format it does not know.
 */
function textsOf(error: unknown): string[] {
  const { message, code, responseBody, error: inner } = propertiesOf(error);
  return [error, message, code, responseBody, propertiesOf(inner)["message"]].filter(isText);
}
