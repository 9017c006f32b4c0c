/**
 * Reads the output or the result of a run, and finds the run again after a crash or a move.
 *
 * @module
 */

import type { CallOptions } from "../actor/calls/call_options.ts";
import type { AnyProxy } from "../actor/classes/proxy.ts";
import { captureSender } from "../actor/current_call.ts";
import { searchPauses } from "../entity/workflow_support.ts";
import { asActorError, isPulsingError, PulsingTimeoutError } from "../errors.ts";
import { effectOfFailedCall } from "../failed_calls.ts";
import type { ServiceHost } from "../system/services/service_host.ts";
import { sleep } from "../world/clock.ts";
import type { Outcome } from "./run/run_end.ts";
import type { OutputEvent } from "./workflow_types.ts";

/** The methods of a run's entity that a handle calls. */
type RunMethod = "start" | "send" | "output" | "result" | "status" | "cancel" | "retry" | "$delete";

/** The proxy of a run's entity. */
export type RunProxy =
  & { $with(options: CallOptions): RunProxy }
  & AnyProxy
  & Record<RunMethod, AnyProxy[string]>;

/** How a handle reaches its run. */
export interface RunAccess {
  /** The entity of the run. It has the options already. */
  readonly proxy: RunProxy;
  readonly options: CallOptions;
  services(): ServiceHost;
}

/** The events from an index on. Ends without an error when `cancelled` aborts. */
export async function* followOutput(
  access: RunAccess,
  from: number,
  cancelled: AbortSignal,
): AsyncGenerator<OutputEvent> {
  try {
    for await (const event of follow<OutputEvent>(access, (run) => run.output(from), cancelled)) {
      from = event.index + 1;
      yield event;
    }
  } catch (error) {
    if (!cancelled.aborted) throw error;
  }
}

/** Waits for the result. The run's error arrives as an item, to keep it apart from a failed call. */
export async function awaitResult(access: RunAccess): Promise<unknown> {
  const { timeoutMs = Infinity } = access.options;
  const late = new AbortController();
  const giveUp = () => late.abort(new PulsingTimeoutError("result", timeoutMs));
  const timer = timeoutMs < Infinity
    ? access.services().clock.setTimer(giveUp, timeoutMs)
    : undefined;
  try {
    for await (const outcome of follow<Outcome>(access, (run) => run.result(), late.signal)) {
      if ("error" in outcome) throw asActorError(outcome.error);
      return outcome.value;
    }
    throw late.signal.reason; // only an abort ends the stream before its item
  } finally {
    timer?.cancel();
  }
}

/** Reads a stream of the run, and opens it again after each temporary failure. */
async function* follow<T>(
  { proxy, options, services }: RunAccess,
  open: (run: RunProxy) => Promise<AsyncIterable<T>>,
  stop: AbortSignal,
): AsyncGenerator<T> {
  const { node, clock, ended, draining } = services();
  const sender = captureSender(node, options);
  const signal = AbortSignal.any([stop, sender.signal ?? stop]);
  const pauses = searchPauses();
  for (let wasHosted = false;; wasHosted = true) {
    try {
      const stream = await sender.resume(() => open(proxy.$with({ signal })));
      wasHosted = true;
      pauses.reset();
      return yield* stream;
    } catch (error) {
      signal.throwIfAborted();
      ended.throwIfAborted();
      if (sender.from === undefined) draining.throwIfAborted();
      const isOwnTimeout = options.timeoutMs !== undefined && isPulsingError(error, "timeout");
      const isNowhere = isPulsingError(error, "no-instance") ||
        isPulsingError(error, "storage-failed");
      if (!isTemporary(error) || (!wasHosted && (isOwnTimeout || isNowhere))) throw error;
    }
    await sleep(clock, pauses.next(), signal);
  }
}

function isTemporary(error: unknown): boolean {
  return isPulsingError(error) &&
    (error.retryable || error.kind === "shutdown" || effectOfFailedCall(error) !== undefined);
}
