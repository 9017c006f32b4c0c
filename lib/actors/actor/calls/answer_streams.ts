/**
 * Remembers the streams inside an answer that has come over a link, such as `tokens` in
 * `{ sources, tokens }`, so that the signal of the call can end them.
 *
 * The link knows the streams, and `call_options.ts` knows the signal. Between them, only the answer
 * itself passes through pools, entities and the cells of actors in workers.
 *
 * @module
 */

/** The reader's end of such a stream. */
export interface AnswerStream {
  /** Stops the producer when the signal aborts. From then on, reads reject with its reason. */
  endWith(signal: AbortSignal): void;
}

const streamsByAnswer = /* @__PURE__ */ new WeakMap<object, readonly AnswerStream[]>();

/** Notes the streams inside an answer. */
export function noteAnswerStreams(answer: unknown, streams: readonly AnswerStream[]): void {
  if (typeof answer === "object" && answer !== null) streamsByAnswer.set(answer, streams);
}

/** The streams that were noted for an answer. */
export function answerStreamsOf(answer: unknown): readonly AnswerStream[] | undefined {
  return typeof answer === "object" && answer !== null ? streamsByAnswer.get(answer) : undefined;
}
