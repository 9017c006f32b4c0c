/**
 * The answer of a run, up to its end or to the place where it waits for an approval.
 *
 * `useChat` sends the user's decision only after the stream has ended. The output cannot tell that
 * moment: the approval may have been given before, or its step may yet run again. The status can.
 *
 * @module
 */

import { isPulsingError } from "../../errors.ts";
import { type Clock, sleep } from "../../world/clock.ts";
import { type Approval, type Chunk, ShownChunks } from "./shown_chunks.ts";
import type { ClientRun } from "../client_run.ts";

/** While an approval is open and no output arrives, the status is read after growing pauses. */
const PAUSE_MS = 20;
const LONGEST_PAUSE_MS = 1_000;

/** Where an answer is read from. */
export interface AnswerSource {
  readonly run: ClientRun;
  readonly clock: Clock;
  /** Ends the reading. */
  readonly signal: AbortSignal;
  /** The decisions that were just sent. The page has the message up to their requests. */
  readonly decided: readonly Approval[];
}

/** The name of the event for which a run waits. */
export function approvalEvent(id: string): string {
  return `approval:${id}`;
}

/** Yields the chunks that the page lacks. Throws the error of a run that has failed. */
export async function* answerChunks(source: AnswerSource): AsyncGenerator<Chunk> {
  const { run, signal, decided } = source;
  const shown = new ShownChunks();
  const output = run.$with({ signal }).output();
  let isBehindPage = decided.length > 0;
  for (let count = 0;; count++) {
    const next = output.next();
    const open = shown.openApprovals;
    if (open.length > 0 && !isBehindPage && await waitsFor(open, count, next, source)) {
      return yield* shown.hideQueuedCalls();
    }
    const { done, value: event } = await next;
    if (done) return yield* ending(source);
    const chunks = shown.read(event);
    if (!isBehindPage) yield* chunks;
    else if (decided.every(({ id }) => shown.hasAsked(id))) {
      isBehindPage = false;
      for (const approval of decided) shown.decide(approval);
      yield* shown.rewrite();
    }
  }
}

/** Whether the run, at `count` events, waits for one of the approvals before `next` resolves. */
function waitsFor(
  ids: readonly string[],
  count: number,
  next: Promise<unknown>,
  { run, clock, signal }: AnswerSource,
): Promise<true | undefined> {
  return whileSilent({ clock, signal, next }, async (signal) => {
    const status = await run.$with({ signal }).status({ lastSteps: 0 });
    const isAsked = ids.some((id) => status.waitingFor.includes(approvalEvent(id)));
    return (status.state === "waiting" && isAsked && status.outputLength === count) || undefined;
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
