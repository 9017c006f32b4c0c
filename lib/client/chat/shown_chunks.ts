/**
 * Turns the output of a run into the chunks of one message of the AI SDK.
 *
 * The SDK can take back only the parts after the last `start-step` of a message, with `reset-step`.
 * So a `start-step` is passed on only at the beginning of a step of the workflow. A retry then takes
 * back the end of the message, and repeats what other steps have added to it.
 *
 * @module
 */

import type { OutputEvent } from "../../workflow/workflow_types.ts";

/** What is known here of the SDK's `UIMessageChunk`. */
export interface Chunk {
  readonly type: string;
  readonly approvalId?: string;
  readonly [field: string]: unknown;
}

/** What the user has decided about a call of a tool. */
export interface Approval {
  readonly id: string;
  readonly approved?: boolean;
  readonly reason?: string;
}

interface Emitted {
  readonly step: string;
  readonly chunk: Chunk;
}

/** The chunks that a page shows of one run. */
export class ShownChunks {
  /** The chunks after the last `start-step` that was passed on. */
  #tail: Emitted[] = [];
  /** The steps that have chunks before that place. */
  readonly #fixed = new Set<string>();
  /** The steps that have added a part to the message. */
  readonly #begun = new Set<string>();
  /** The ids of the approvals that were asked for, with their steps. */
  readonly #approvals = new Map<string, string>();
  readonly #decided = new Set<string | undefined>();
  /** The requests that the page gets again with their decisions, by the ids of the approvals. */
  readonly #withdrawn = new Map<string | undefined, Emitted>();

  /** The ids of the approvals for which the page asks the user. */
  get openApprovals(): string[] {
    return [...this.#approvals.keys()].filter((id) => !this.#decided.has(id));
  }

  hasAsked(approvalId: string): boolean {
    return this.#approvals.has(approvalId);
  }

  /**
   * Returns the chunks that bring the page up to date with an event.
   *
   * @throws {TypeError} The event has no chunk, or voids chunks that cannot be taken back.
   */
  read(event: OutputEvent): Chunk[] {
    const { step } = event;
    if (event.kind === "child") return [];
    if (event.kind === "retry") return this.#retry(step);
    const chunk = chunkOf(event.value, step);
    if (chunk.type === "reset-step") return this.#resetModelCall(step);
    if (chunk.type === "start" || chunk.type === "message-metadata") return [chunk]; // no parts
    const isFirst = !this.#begun.has(step);
    this.#begun.add(step);
    if (chunk.type === "start-step" && isFirst) {
      for (const emitted of this.#tail.splice(0)) this.#fixed.add(emitted.step);
      return [chunk];
    }
    if (chunk.type === "tool-approval-request") this.#approvals.set(`${chunk.approvalId}`, step);
    if (chunk.type === "tool-approval-response") return this.#respond({ step, chunk });
    this.#tail.push({ step, chunk });
    return chunk.type === "start-step" ? [] : [chunk];
  }

  /** Adds a decision of the user, which no step has to emit. The next {@link rewrite} keeps it. */
  decide({ id: approvalId, approved, reason }: Approval): void {
    this.keep({ type: "tool-approval-response", approvalId, approved, reason });
  }

  /** Adds a chunk that the page has although no step has emitted it. */
  keep(chunk: Chunk): void {
    if (chunk.type === "tool-approval-response") this.#decided.add(chunk.approvalId);
    this.#tail.push({ step: "", chunk });
  }

  /** Returns the chunks that take back the requests for approvals, until their decisions arrive. */
  withdraw(approvalIds: readonly string[]): Chunk[] {
    const requests = this.#tail.filter(({ chunk }) => approvalIds.includes(`${chunk.approvalId}`));
    for (const request of requests) this.#withdrawn.set(request.chunk.approvalId, request);
    for (const id of approvalIds) this.#decided.add(id);
    this.#tail = this.#tail.filter((emitted) => !requests.includes(emitted));
    return this.rewrite();
  }

  /** Returns the chunks that replace the end of the message, whatever the page has there. */
  rewrite(): Chunk[] {
    const chunks = this.#tail.map(({ chunk }) => chunk).filter(({ type }) => type !== "start-step");
    return [{ type: "reset-step" }, ...chunks];
  }

  /**
   * Returns the chunks that hide the calls which only wait behind others, until the next rewrite.
   *
   * `useChat` sends no decision while the page shows a call without an approval or a result.
   *
   * @param kept The ids of the calls that the page has to run.
   */
  hideQueuedCalls(kept: readonly unknown[] = []): Chunk[] {
    const chunks = this.rewrite();
    const queued = new Set<unknown>();
    for (const { type, toolCallId } of chunks) {
      if (type === "tool-input-available" && !kept.includes(toolCallId)) queued.add(toolCallId);
      else queued.delete(toolCallId);
    }
    return queued.size === 0 ? [] : chunks.filter(({ toolCallId }) => !queued.has(toolCallId));
  }

  #respond(response: Emitted): Chunk[] {
    const { approvalId } = response.chunk;
    const request = this.#withdrawn.get(approvalId);
    const added = request === undefined ? [response] : [request, response];
    this.#withdrawn.delete(approvalId);
    this.#decided.add(approvalId);
    this.#tail.push(...added);
    return added.map(({ chunk }) => chunk);
  }

  #retry(step: string): Chunk[] {
    if (this.#fixed.has(step)) {
      throw new TypeError(
        `Cannot take back the output of the step "${step}": a step beside it has emitted ` +
          '"start-step", so let steps that run at the same time leave that chunk out',
      );
    }
    for (const [id, asker] of this.#approvals) if (asker === step) this.#approvals.delete(id);
    return this.#drop(step, 0);
  }

  /** The SDK has repeated a call of the model by itself. */
  #resetModelCall(step: string): Chunk[] {
    const start = this.#tail.findLastIndex((emitted) =>
      emitted.step === step && emitted.chunk.type === "start-step"
    );
    return this.#drop(step, start + 1);
  }

  #drop(step: string, from: number): Chunk[] {
    const { length } = this.#tail;
    this.#tail = this.#tail.filter((emitted, index) => index < from || emitted.step !== step);
    return this.#tail.length === length ? [] : this.rewrite();
  }
}

function chunkOf(value: unknown, step: string): Chunk {
  if (typeof Object(value).type !== "string") {
    throw new TypeError(
      `Cannot show the output of the step "${step}": expected the chunks of toUIMessageStream`,
    );
  }
  const chunk = value as Chunk; // the SDK checks the other fields
  // The id of the message names its run, so a step may not change it.
  return chunk.type === "start" ? { ...chunk, messageId: undefined } : chunk;
}
