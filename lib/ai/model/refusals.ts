/**
 * Recognizes the errors with which a model's server refuses a chat's history: it is too long for
 * the model, or the user and the assistant do not alternate in it. A chat can mend both, and then
 * send the request again (`history_fit.ts`).
 *
 * The errors are recognized by their text. Except for 413, the HTTP status does not identify them:
 * it may be 400, 500, or 200 with an error in the stream.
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

type Finding = Refusal | "none";
type Patterns = readonly (readonly [Refusal, RegExp])[];

/**
 * The field of an error that has its refusal, or `"none"` if the size of the output is to blame.
 * Journals store it, so its spelling is fixed.
 */
const FIELD = "historyRefusal";

/**
 * The share of the context above which `max_tokens` leaves no room for a history. Cutting it would
 * hide that mistake, and leave a chat with hardly any memory.
 */
const MAX_OUTPUT_SHARE = 0.95;

/** Finds the size of the context in the texts of the servers that count `max_tokens`. */
const LIMIT = /(?:context length (?:is|of)|exceed context limit:[\s\d+]+>|\(TPM\): Limit) (\d+)/;

/**
 * What servers answer, each with its source. `owner/name#1` is an issue on GitHub that quotes the
 * answer. The first row that matches decides.
 *
 * The first rows capture `max_tokens` as `output`, for a request that has no `maxOutputTokens`.
 * Anthropic's package, for example, then chooses a value itself.
 *
 * These rows are those of release 0.6.0, and must not change: they decide the steps of a summary
 * when its journal is replayed (`chat/summary.ts`). Add new ones to {@link REFUSALS}.
 */
export const REPLAYED_REFUSALS: Patterns = [
  // vLLM: vllm-project/vllm#20409 and vllm-project/vllm#42474
  ["too-long", /length is \d+ .{0,99}?\b(?<output>\d+) (in the completion|output tokens)/s],
  // vLLM: stepfun-ai/Step-Audio-R1#3
  ["too-long", /is too large: (?<output>\d+)\. .{0,30}context length is \d+/],
  // Anthropic: anthropics/claude-code#408
  ["too-long", /exceed context limit:\s+\d+ \+ (?<output>\d+) > \d+/],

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

const REFUSALS: Patterns = [
  ...REPLAYED_REFUSALS,
  // OpenAI's 429 for one request above the tokens of a whole minute: TheR1D/shell_gpt#653. Unlike
  // its "Rate limit reached", this one never passes.
  ["too-long", /Request too large for .{0,200}tokens per min/],
  // LM Studio: lmstudio-ai/lmstudio-bug-tracker#546 and anomalyco/opencode#11141
  ["too-long", /Trying to keep the first \d+ tokens|n_keep.{0,20}>= n_ctx/],
  // SGLang
  ["too-long", /is longer than the model's context length/],
  // Mistral's API
  ["too-long", /too large for model with \d+ maximum context length/],
  // xAI, and Amazon Bedrock
  ["too-long", /maximum prompt length is \d+|Input is too long for requested model/],
  // Any server or proxy that limits the bytes of a request
  ["too-long", /^status 413$/m],
  // Mistral's API, and its tokenizer in vLLM: mistralai/mistral-vibe#578
  ["roles", /Unexpected role 'user' after role 'tool'/],
];

/**
 * Returns why a server has refused the history of a request, if that is what an error says.
 *
 * @param error What a model has thrown, the `error` of a part of its stream, or the stored copy of
 * either. A middleware may have wrapped it.
 */
export function refusalOf(error: unknown, patterns: Patterns = REFUSALS): Refusal | undefined {
  const noted = chainOf(error).map((one) => propertiesOf(one)[FIELD]).find(isFinding);
  const found = noted ?? findingOf(error, patterns, undefined);
  return found === "none" ? undefined : found;
}

/** Whether a model's step has failed since `maxOutputTokens` takes nearly the whole context. */
export function lacksRoom(error: unknown): boolean {
  return chainOf(error).some((one) => propertiesOf(one)[FIELD] === "none");
}

/**
 * Notes the refusal in an error, before the model's workflow step stores that error. The stored
 * copy loses a long `responseBody`, and nobody else knows the request's `maxOutputTokens`.
 */
export function withRefusal(error: unknown, maxOutputTokens: number | undefined): unknown {
  const found = findingOf(error, REFUSALS, maxOutputTokens);
  if (found !== undefined && error instanceof Error) Reflect.set(error, FIELD, found);
  return error;
}

/** Whether a server has given an error this code. Its message does not count: it may quote a user. */
export function hasCode(error: unknown, code: string): boolean {
  const inBody = new RegExp(`"(?:code|type)":\\s*"${code}"`);
  return chainOf(error).map(propertiesOf).some((one) =>
    [one["code"], one["type"], propertiesOf(one["error"])["code"]].includes(code) ||
    inBody.test(String(one["responseBody"]))
  );
}

/** Reads the texts of an error. */
function findingOf(
  error: unknown,
  patterns: Patterns,
  maxOutputTokens: number | undefined,
): Finding | undefined {
  const text = chainOf(error).flatMap(textsOf).join("\n");
  const [refusal, pattern] = patterns.find(([, pattern]) => pattern.test(text)) ?? [];
  // OpenAI gives these errors a code. A model actor behind our router can throw it too.
  if (refusal !== "too-long" && !hasCode(error, "context_length_exceeded")) return refusal;
  const output = maxOutputTokens ?? Number(pattern?.exec(text)?.groups?.["output"]);
  // Release 0.6.0 had the share 0.5, which the replay of its summaries needs.
  const share = patterns === REPLAYED_REFUSALS ? 0.5 : MAX_OUTPUT_SHARE;
  return output > Number(LIMIT.exec(text)?.[1]) * share ? "none" : "too-long";
}

function isFinding(value: unknown): value is Finding {
  return value === "too-long" || value === "roles" || value === "none";
}

/** Returns a thrown value, which need not be an error, and its causes. */
function chainOf(error: unknown): unknown[] {
  return [error, ...causeChain(error).slice(1)];
}

/**
 * Returns the texts of an error that may name a refusal. They include the response's body, since a
 * provider's package extracts no message from a body whose format it does not know.
 */
function textsOf(error: unknown): string[] {
  const { message, responseBody, statusCode, error: inner } = propertiesOf(error);
  const status = `status ${statusCode}`;
  return [error, message, responseBody, status, propertiesOf(inner)["message"]].filter(isText);
}
