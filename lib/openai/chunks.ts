/** The server-sent events of a streamed chat completion. */

import type { Completion, CompletionHead, Piece } from "./completion_pieces.ts";
import type { ChatRequest } from "./model.ts";

/** Formats the events of one completion. */
export class Chunks {
  readonly #head: object;
  readonly #hasUsage: boolean;

  constructor(head: CompletionHead, request: ChatRequest) {
    this.#hasUsage = request.stream_options?.include_usage === true;
    const usage = this.#hasUsage && { usage: null };
    this.#head = { ...head, object: "chat.completion.chunk", ...usage };
  }

  /** The first event, which has the role. */
  opening(): string {
    return this.piece({ delta: { role: "assistant", content: "" }, logprobs: null });
  }

  /** The event of one piece. */
  piece(piece: Piece): string {
    return event({ ...this.#head, choices: [{ index: 0, ...piece, finish_reason: null }] });
  }

  /** The events that end a complete answer. The token counts have a chunk without choices. */
  closing({ finishReason, usage }: Completion): string {
    const choices = [{ index: 0, delta: {}, logprobs: null, finish_reason: finishReason }];
    const counts = this.#hasUsage ? event({ ...this.#head, choices: [], usage }) : "";
    return `${event({ ...this.#head, choices })}${counts}data: [DONE]\n\n`;
  }
}

/** Formats a value as one event. */
export function event(value: object): string {
  return `data: ${JSON.stringify(value)}\n\n`;
}
