/**
 * Reads the output of a workflow run together with its progress (its state, and what it waits for),
 * as one sequence of events. `chat` on a node and `chatTransport` in a browser both stream answers
 * with it.
 *
 * A run normally sends both in one stream. Hosts and gateways before version 0.5.0 lack that
 * stream, so with them the reader makes the same events from `output` and polls of `status`.
 *
 * @module
 */

import { type ErrorKind, isPulsingError } from "../../base/errors.ts";
import { isWorthRepeating } from "../../base/failed_calls.ts";
import type {
  FollowedEvent,
  OutputEvent,
  RunProgress,
  RunStatus,
} from "../../services/workflow/workflow_types.ts";
import { Backoff } from "../../base/platform/backoff.ts";
import { type Clock, sleep } from "../../base/platform/clock.ts";

/**
 * The pauses between polls. They grow from `first` to `longest` while the run may be about to wait
 * for its user, and are `quiet` otherwise.
 */
const POLL_MS = { first: 20, longest: 1_000, quiet: 5_000 };

/**
 * The errors with which the combined stream is refused: by a host before 0.5.0, by a gateway before
 * 0.5.0, and by a gateway that hides `status`.
 */
const REFUSALS: readonly ErrorKind[] = ["method-not-found", "invalid-message", "forbidden"];

/** How many of a run's newest steps are searched for its waits. */
export const SEARCHED_STEPS = 256;

/** The calls with which one run is read. Each ends when `signal` aborts. */
export interface RunSource {
  readonly clock: Clock;
  readonly signal: AbortSignal;
  follow(from: number): AsyncIterable<FollowedEvent>;
  output(from: number): AsyncIterator<OutputEvent>;
  /** Returns the status with {@link SEARCHED_STEPS}, and repeats an interrupted call. */
  status(): Promise<RunStatus>;
  /** Whether the output so far suggests that the run will wait. Only polling asks this. */
  mayWait(): boolean;
}

/** Whether a run has ended, or does not exist. */
export function hasEnded({ state }: RunProgress): boolean {
  return state !== "queued" && state !== "running" && state !== "waiting";
}

/**
 * Yields the stored output of a run and its progress, and then whatever happens, up to the progress
 * with which the run has ended. A progress describes the run after the output before it, and may
 * come twice.
 *
 * @param from The index of the first output: 1 more than that of the last event that was read. With
 * `Infinity`, only the progress is read.
 */
export async function* runEvents(source: RunSource, from: number): AsyncGenerator<FollowedEvent> {
  let count = from;
  try {
    for await (const event of source.follow(from)) {
      if (event.kind !== "progress") count++;
      yield event;
    }
  } catch (error) {
    if (!isPulsingError(error) || !REFUSALS.includes(error.kind)) throw error;
    yield* polledEvents(source, count);
  }
}

async function* polledEvents(source: RunSource, from: number): AsyncGenerator<FollowedEvent> {
  const output = from < Infinity ? source.output(from) : undefined;
  let next: Promise<IteratorResult<OutputEvent>> | undefined;
  /** The last status that was read, until the output before it has been yielded. */
  let progress: RunProgress | undefined = await source.status();
  let count = from;
  const pauses = new Backoff(POLL_MS.first, POLL_MS.longest);
  try {
    while (true) {
      if (progress !== undefined && count >= progress.outputLength) {
        yield { kind: "progress", index: progress.outputLength - 1, progress };
        if (hasEnded(progress)) return;
        progress = undefined;
      }
      next ??= output?.next();
      const pauseMs = source.mayWait() ? pauses.next() : POLL_MS.quiet;
      const step = await (progress === undefined ? within(pauseMs, next, source) : next);
      if (step === undefined) progress = await source.status().catch(ignorePassing);
      else if (step.done) return yield await lastEvent(source);
      else {
        next = undefined;
        count++;
        pauses.reset();
        yield step.value;
      }
    }
  } finally {
    void output?.return?.();
  }
}

async function lastEvent(source: RunSource): Promise<FollowedEvent> {
  const progress = await source.status();
  return { kind: "progress", index: progress.outputLength - 1, progress };
}

/** Returns the value of a promise, or `undefined` if it takes longer than some time. */
async function within<T>(
  ms: number,
  promise: Promise<T> | undefined,
  { clock, signal }: RunSource,
): Promise<T | undefined> {
  const over = new AbortController();
  const pause = sleep(clock, ms, AbortSignal.any([signal, over.signal])).then(() => undefined);
  return await Promise.race([promise ?? pause, pause]).finally(() => over.abort());
}

/** Ignores a poll's temporary failure. If the run stays unreachable, the output's stream fails. */
function ignorePassing(error: unknown): undefined {
  if (!isWorthRepeating(error, "chat.poll")) throw error;
}
