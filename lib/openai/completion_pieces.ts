/** Turns what a model yields into the pieces that OpenAI clients expect. */

import { invalidAnswer } from "./api_error.ts";
import { deltaOf } from "./delta_checks.ts";
import type { ToolCallDelta, Usage } from "./model.ts";
import { type Fields, isAbsent } from "./type_guards.ts";

/** The fields that all chunks of one completion share. */
export interface CompletionHead {
  readonly id: string;
  /** Unix time in seconds. */
  readonly created: number;
  readonly model: string;
}

/** A piece of a tool call. The first piece of each index has an id, a type and a name. */
export interface ToolCallPiece extends Fields {
  readonly index: number;
  readonly function: { readonly name?: string; readonly arguments: string };
}

/** A piece of an answer that has something for the client. */
export interface Piece {
  readonly delta: Fields & { readonly tool_calls?: readonly ToolCallPiece[] };
  readonly logprobs: object | null;
}

/** The state of one answer. It keeps no text, so a stream of any length takes constant memory. */
export class Completion {
  readonly #newId: () => string;
  #pieces = 0;
  #toolCalls = 0;
  #finishReason = "stop";
  #usage: Usage = {};

  /** @param newId Makes an id for a tool call that has none. */
  constructor(newId: () => string) {
    this.#newId = newId;
  }

  /** Never `"stop"` after a tool call: agents would end without running the tool. */
  get finishReason(): string {
    return this.#finishReason === "stop" && this.#toolCalls > 0 ? "tool_calls" : this.#finishReason;
  }

  /** The model's token counts, completed with the defaults and the total. */
  get usage(): Usage {
    const prompt_tokens = this.#usage.prompt_tokens ?? 0;
    const completion_tokens = this.#usage.completion_tokens ?? this.#pieces;
    const total_tokens = prompt_tokens + completion_tokens;
    return { ...this.#usage, prompt_tokens, completion_tokens, total_tokens };
  }

  /**
   * Takes the next item of the model.
   *
   * @returns `undefined` if there is nothing to send yet, as for a role or token counts alone.
   * @throws {HttpError} 500: the item is malformed.
   */
  add(item: unknown): Piece | undefined {
    const { role: _, finish_reason, usage, logprobs = null, tool_calls, ...rest } = deltaOf(item);
    if (finish_reason) this.#finishReason = finish_reason;
    if (usage) this.#usage = { ...this.#usage, ...usage };
    const delta = tool_calls?.length
      ? { ...rest, tool_calls: tool_calls.map((call) => this.#toolCall(call)) }
      : rest;
    const isEmpty = Object.values(delta).every((value) => isAbsent(value) || value === "");
    if (isEmpty && logprobs === null) return undefined;
    this.#pieces++;
    return { delta, logprobs };
  }

  #toolCall({ id, type: _, ...call }: ToolCallDelta): ToolCallPiece {
    const name = call.function?.name;
    const args = { arguments: call.function?.arguments ?? "" };
    const index = call.index ?? (name ? this.#toolCalls : Math.max(0, this.#toolCalls - 1));
    // Some clients join all strings of a call, so a repeated id or name is left out.
    if (index < this.#toolCalls) return { ...call, index, function: args };
    if (index > this.#toolCalls) throw invalidAnswer(`tool call ${this.#toolCalls} is missing`);
    if (!name) throw invalidAnswer(`tool call ${index} begins without a name`);
    this.#toolCalls++;
    id ||= `call_${this.#newId()}`;
    return { ...call, index, id, type: "function", function: { name, ...args } };
  }
}
