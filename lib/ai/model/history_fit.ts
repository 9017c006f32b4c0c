/**
 * Repeats a request of a chat whose history a model has refused, since each later answer would fail
 * in the same way. A history that is too long loses its older half until it fits, and one whose
 * roles must alternate is rewritten.
 *
 * All repeats are within one attempt of the model's step. So the app's code does not run again, and
 * the journal has the same steps as without a refusal. The step's result records how much was cut.
 * Later calls of the answer begin from there, and the chat stores the cut with the answer.
 *
 * @module
 */

import type { UIMessage } from "ai";
import type { Prompt } from "../model_parts.ts";
import type { EmitChunk } from "../steps.ts";
import { withAlternatingRoles } from "./alternating_roles.ts";
import { nextCutCount, type TurnStart, turnStartsOf, withoutTurns } from "./prompt_turns.ts";
import { refusalOf } from "./refusals.ts";

/** What a model's step adds to its stored result. */
export interface Fitted {
  /** How many of the history's oldest messages the model has not got. Absent if it has got all. */
  readonly cutCount?: number;
}

/** One attempt of a model's step. */
interface Attempt<Result> {
  readonly prompt: Prompt;
  /** Whether the call writes the answer. The cut for any other call holds only for that call. */
  readonly isAnswer: boolean;
  readonly emitChunk: EmitChunk;
  call(prompt: Prompt, emitChunk: EmitChunk): Promise<Result>;
}

/** Fits the history of one answer to its models. Each execution of the run has its own. */
export class HistoryFit {
  readonly #history: readonly UIMessage[];
  #cutCount = 0;

  /** @param history The earlier messages, and then the question. Only these are ever cut. */
  constructor(history: readonly UIMessage[]) {
    this.#history = history;
  }

  /** The id of the newest message that the answer's model had no room for. */
  get lastCutId(): string | undefined {
    return this.#history[this.#cutCount - 1]?.id;
  }

  /** Takes over the cut from the result of a step, which may be replayed. */
  follow({ cutCount = 0 }: Fitted): void {
    this.#cutCount = Math.max(this.#cutCount, cutCount);
  }

  /** Undoes the cut after the answer's model has failed, since a fallback may have more room. */
  undoCut(): void {
    this.#cutCount = 0;
  }

  /**
   * Calls the model until it accepts the history.
   *
   * @throws The model's error, if no change of the history is left that could help.
   */
  async send<Result>(attempt: Attempt<Result>): Promise<Result & Fitted> {
    const { prompt, isAnswer } = attempt;
    const output = new SharedOutput(attempt.emitChunk);
    let found: TurnStart[] | undefined;
    const starts = () => found ??= turnStartsOf(this.#history, prompt);
    let cutCount = isAnswer ? this.#cutCount : 0;
    let mustAlternate = false;
    for (;;) {
      const kept = cutCount > 0 ? withoutTurns(prompt, starts(), cutCount) : prompt;
      try {
        const sent = mustAlternate ? withAlternatingRoles(kept) : kept;
        const result = await attempt.call(sent, output.emitChunk);
        return { ...result, ...isAnswer && cutCount > 0 && { cutCount } };
      } catch (error) {
        const refusal = output.hasContent ? undefined : refusalOf(error);
        const next = refusal === "too-long" ? nextCutCount(starts(), cutCount) : undefined;
        if (next !== undefined) cutCount = next;
        else if (refusal === "roles" && !mustAlternate) mustAlternate = true;
        else throw error;
      }
    }
  }
}

/** The output of all calls of one attempt. A refusal within a stream comes after `start-step`. */
class SharedOutput {
  hasContent = false;
  #hasStarted = false;
  readonly emitChunk: EmitChunk;

  constructor(emitChunk: EmitChunk) {
    this.emitChunk = (chunk) => {
      if (chunk.type !== "start-step") this.hasContent = true;
      else if (this.#hasStarted) return Promise.resolve();
      this.#hasStarted = true;
      return emitChunk(chunk);
    };
  }
}
