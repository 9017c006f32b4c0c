/**
 * Changes the history in a chat's request and sends the request again when a model refuses that
 * history. Otherwise each later answer of the chat would fail in the same way.
 * `chat/answer_workflow.ts` makes a `HistoryFit` for each answer, and `model_step.ts` sends the
 * model's requests through it.
 *
 * If the history is too long, the older half of its turns (questions with their answers) is cut
 * off, again and again until it fits. For example, a prompt with eight turns is sent with the
 * newest four, then with two, and then with the question alone. If the model demands that the user
 * and the assistant alternate, the history is rewritten.
 *
 * All of these requests are within one attempt of the workflow step that calls the model. So the
 * app's code does not run again, and the journal has the same steps as without a refusal. The
 * step's result records how much was cut. Later model calls of the same answer begin with that cut,
 * and the chat stores it with the answer.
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
  /**
   * Whether the call writes the answer that the user sees. For any other call, such as one inside a
   * tool, a cut is not remembered.
   */
  readonly isAnswer: boolean;
  readonly emitChunk: EmitChunk;
  call(prompt: Prompt, emitChunk: EmitChunk): Promise<Result>;
}

/**
 * Fits the history of one answer to its models. Each call of the workflow's function makes a new
 * one, so a replay has to restore the cut with {@link follow}.
 */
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

  /** Adopts the cut that a model's step has stored in its result, so that a replay has it too. */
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

/**
 * The output that the repeated requests of one attempt share. Each request emits the chunk
 * `start-step` before its stream can report a refusal. The client should see one model call and not
 * several, so only the first such chunk is passed on.
 */
class SharedOutput {
  /** Whether more than `start-step` was emitted. The request is then not sent again. */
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
