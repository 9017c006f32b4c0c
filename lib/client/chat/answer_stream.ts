/**
 * The answer of a run, up to its end or to the place where it waits for an approval.
 *
 * `useChat` sends the user's decision only after the stream has ended. The output cannot tell that
 * moment: the approval may have been given before, or its step may yet run again. The status can.
 *
 * @module
 */

import { isPulsingError } from "../../errors.ts";
import type { RunStatus } from "../../workflow/workflow_types.ts";
import { type Clock, sleep } from "../../world/clock.ts";
import { type Approval, type Chunk, ShownChunks } from "./shown_chunks.ts";
import type { ClientRun } from "../client_run.ts";

/** While an approval is open and no output arrives, the status is read after growing pauses. */
const PAUSE_MS = 20;
const LONGEST_PAUSE_MS = 1_000;

/** How many of a run's newest steps are searched for its waits. */
export const SEARCHED_STEPS = 256;

/** Where an answer is read from. */
export interface AnswerSource {
  readonly run: ClientRun;
  readonly clock: Clock;
  /** Ends the reading. */
  readonly signal: AbortSignal;
  /** The decisions that were just sent. The page has the message up to their requests. */
  readonly decided: readonly SentDecision[];
}

export interface SentDecision extends Approval {
  /** Somebody else has decided first, so this decision does not count. */
  readonly isLate: boolean;
}

/** The name of the event for which a run waits. */
export function approvalEvent(id: string): string {
  return `approval:${id}`;
}

/** The chunks with which a silent stream goes on, or ends for now. */
export interface Update {
  readonly chunks: Chunk[];
  readonly isLast: boolean;
}

/** Whether a run has a decision that it cannot show yet, since it is paused or lacks a slot. */
export function holdsDecision(status: RunStatus, approvalId: string): boolean {
  if (status.state !== "queued" && status.paused === undefined) return false;
  const event = approvalEvent(approvalId);
  if (status.untaken?.includes(event)) return true;
  return status.steps.some(({ name, state }) => name === event && state === "done");
}

/** Takes back the requests that somebody has answered, so that the page does not ask again. */
export function withdrawAnswered(status: RunStatus, shown: ShownChunks): Update | undefined {
  const answered = shown.openApprovals.filter((id) => holdsDecision(status, id));
  return answered.length > 0 ? { chunks: shown.withdraw(answered), isLast: false } : undefined;
}

/** Yields the chunks that the page lacks. Throws the error of a run that has failed. */
export async function* answerChunks(source: AnswerSource): AsyncGenerator<Chunk> {
  const { run, signal, decided } = source;
  const shown = new ShownChunks();
  const output = run.$with({ signal }).output();
  let isBehindPage = decided.length > 0;
  for (let count = 0;; count++) {
    const next = output.next();
    while (shown.openApprovals.length > 0 && !isBehindPage) {
      const update = await nextUpdate(shown, count, next, source);
      if (update === undefined) break;
      yield* update.chunks;
      if (update.isLast) return;
    }
    const { done, value: event } = await next;
    if (done) return yield* ending(source);
    const chunks = shown.read(event);
    if (!isBehindPage) yield* chunks;
    else if (decided.every(({ id }) => shown.hasAsked(id))) {
      isBehindPage = false;
      for (const approval of decided) if (!approval.isLate) shown.decide(approval);
      yield* shown.rewrite();
    }
  }
}

/** What the status, at `count` events, says of the open approvals before `next` resolves. */
function nextUpdate(
  shown: ShownChunks,
  count: number,
  next: Promise<unknown>,
  { run, clock, signal }: AnswerSource,
): Promise<Update | undefined> {
  return whileSilent({ clock, signal, next }, async (signal) => {
    const status = await run.$with({ signal }).status({ lastSteps: SEARCHED_STEPS });
    if (status.outputLength !== count) return undefined;
    const withdrawal = withdrawAnswered(status, shown);
    if (withdrawal !== undefined) return withdrawal;
    const isAsked = shown.openApprovals.some((id) => status.waitingFor.includes(approvalEvent(id)));
    if (status.state !== "waiting" || !isAsked) return undefined;
    return { chunks: shown.hideQueuedCalls(), isLast: true };
  });
}

/** Calls `look` after growing pauses, until it finds something or the `next` event has arrived. */
export async function whileSilent<T>(
  { clock, signal, next }: Pick<AnswerSource, "clock" | "signal"> & { next: Promise<unknown> },
  look: (signal: AbortSignal) => Promise<T | undefined>,
): Promise<T | undefined> {
  const arrived = new AbortController();
  const onNext = () => arrived.abort();
  next.then(onNext, onNext);
  const either = AbortSignal.any([signal, arrived.signal]);
  for (let pauseMs = PAUSE_MS;; pauseMs = Math.min(2 * pauseMs, LONGEST_PAUSE_MS)) {
    try {
      await sleep(clock, pauseMs, arrived.signal);
      const found = await look(either);
      if (found !== undefined) return found;
    } catch (error) {
      if (arrived.signal.aborted) return undefined;
      if (!isPulsingError(error) || !error.retryable) throw error;
    }
  }
}

async function* ending({ run, signal, clock }: AnswerSource): AsyncGenerator<Chunk> {
  const own = run.$with({ signal });
  const { state } = await repeated(clock, () => own.status({ lastSteps: 0 }));
  if (state === "failed") await own.result();
  if (state === "cancelled") yield { type: "abort" };
}

/** Attempts of a call that is safe to repeat. Each waits for a connection by itself. */
const ATTEMPTS = 8;

/** Repeats a call that a lost node has interrupted. */
export async function repeated<T>(clock: Clock, call: () => Promise<T>): Promise<T> {
  for (let attempt = 1;; attempt++) {
    try {
      return await call();
    } catch (error) {
      const isLost = isPulsingError(error) && error.retryable && error.kind !== "node-unreachable";
      if (!isLost || attempt === ATTEMPTS) throw error;
    }
    await sleep(clock, PAUSE_MS * 2 ** attempt);
  }
}
