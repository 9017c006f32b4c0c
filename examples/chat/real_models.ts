/**
 * Runs ONNX models on the CPU with Transformers.js.
 *
 * @module
 */

import { existsSync } from "node:fs";
import { resolve } from "node:path";
import { PulsingBusinessError } from "@pulsing/core";
import { messageText } from "@pulsing/core/openai";
import type { ChatDelta, ChatRequest, Embeddings } from "@pulsing/core/openai";
import { library, type Pipeline } from "./library.ts";

/** 8-bit weights, and one thread, so that each worker takes one core. */
const LOADING = { dtype: "q8", device: "cpu", session_options: { intraOpNumThreads: 1 } };

/** Reading the prompt is one step that holds up the worker's other answers. */
const MAX_PROMPT_TOKENS = 1_024;
const MAX_ANSWER_TOKENS = 256;

/** Loads a chat model from Hugging Face or from a folder. */
export async function loadChat(
  name: string,
): Promise<(request: ChatRequest) => ReadableStream<ChatDelta>> {
  const source = existsSync(name) ? resolve(name) : name;
  const pipeline = await library().pipeline("text-generation", source, LOADING);
  return (request) => generate(pipeline, request);
}

/** Loads an embedding model. */
export async function loadEmbedder(
  name: string,
): Promise<(texts: readonly string[]) => Promise<Embeddings>> {
  const extract = await library().pipeline("feature-extraction", name, LOADING);
  return async (texts) => {
    const vectors: Float32Array[] = [];
    let prompt_tokens = 0;
    for (const text of texts) { // one at a time, so that other requests run in between
      vectors.push((await extract(text, { pooling: "mean", normalize: true })).data);
      prompt_tokens += extract.tokenizer.encode(text).length;
    }
    return { vectors, usage: { prompt_tokens } };
  };
}

/** Turns the library's callbacks into a stream. Cancelling the stream stops the model. */
function generate(pipeline: Pipeline, request: ChatRequest): ReadableStream<ChatDelta> {
  const { TextStreamer, InterruptableStoppingCriteria } = library();
  const options = { ...promptOf(pipeline, request), ...samplingOf(request) };
  const stopping_criteria = new InterruptableStoppingCriteria();
  let isCancelled = false;
  return new ReadableStream({
    async start(out) {
      const prompt_tokens = options.input_ids.size;
      out.enqueue({ usage: { prompt_tokens } }); // so that a stopped answer has this count too
      const callback_function = (content: string) => isCancelled || out.enqueue({ content });
      const streamer = new TextStreamer(pipeline.tokenizer, {
        skip_prompt: true,
        callback_function,
      });
      const { size } = await pipeline.model.generate({ ...options, streamer, stopping_criteria });
      if (isCancelled) return;
      const completion_tokens = size - prompt_tokens;
      const finish_reason = completion_tokens < options.max_new_tokens ? "stop" : "length";
      out.enqueue({ finish_reason, usage: { prompt_tokens, completion_tokens } });
      out.close();
    },
    cancel() {
      isCancelled = true;
      stopping_criteria.interrupt();
    },
  });
}

function promptOf({ tokenizer }: Pipeline, { messages, tools, stop }: ChatRequest) {
  if (tools?.length || stop?.length) {
    throw new PulsingBusinessError(400, "This model supports neither tools nor stop sequences");
  }
  const texts = messages.map((message) => ({ role: message.role, content: messageText(message) }));
  const options = { add_generation_prompt: true, return_dict: true };
  const prompt = tokenizer.apply_chat_template(texts, options);
  if (prompt.input_ids.size <= MAX_PROMPT_TOKENS) return prompt;
  const message = `The conversation has more than ${MAX_PROMPT_TOKENS} tokens; start a new one`;
  throw new PulsingBusinessError("context_length_exceeded", message);
}

function samplingOf({ max_completion_tokens = Infinity, temperature = 0 }: ChatRequest) {
  return {
    max_new_tokens: Math.min(max_completion_tokens, MAX_ANSWER_TOKENS),
    repetition_penalty: 1.1, // a model this small loops without it
    do_sample: temperature > 0,
    temperature: temperature || 1,
  };
}
