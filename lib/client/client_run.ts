/** The handle through which a client reaches a run of a workflow. */

import type { ReplyStream } from "../actor/reply_stream.ts";
import type { OutputEvent, WorkflowRun } from "../workflow/workflow_types.ts";
import { Call, type CallHost } from "./call.ts";
import { checkCallOptions, type ClientCallOptions } from "./client_options.ts";
import { callAgain, isInterruption, subscription } from "./subscription.ts";

/**
 * A run, with the methods that it has on a node.
 *
 * `output` and `result` continue on any gateway after a lost connection.
 *
 * @typeParam Args The arguments of `start`.
 * @typeParam Result What the workflow returns.
 */
export interface ClientRun<Args extends unknown[] = unknown[], Result = unknown>
  extends Omit<WorkflowRun<Args, Result>, "$delete" | "$with"> {
  /** Returns the same run with options for its calls. `timeoutMs` bounds the whole of `result`. */
  $with(options: ClientCallOptions): ClientRun<Args, Result>;
}

/** The runs of a workflow of the type `T`. */
export type ClientRunOf<T> = T extends { at(id: never): WorkflowRun<infer Args, infer Result> }
  ? ClientRun<Args, Result>
  : ClientRun;

/** Makes the handle of `<workflow>/<key as JSON>`. */
export function clientRun(host: CallHost, name: string, options: ClientCallOptions): ClientRun {
  const begin = (method: string, args: unknown[], more?: ClientCallOptions) =>
    new Call(host, ["workflow", name, method], args, { ...options, ...more });
  // The protocol gives each operation the result that `WorkflowRun` declares.
  const asking = (method: string) => (...args: unknown[]) =>
    begin(method, args).reply as Promise<never>;
  return {
    start: asking("start"),
    send: asking("send"),
    status: asking("status"),
    // Operations of their own, so that no gateway ignores `force`.
    cancel: (given) => asking(given?.force === true ? "forceCancel" : "cancel")(),
    retry: (given) => asking(given?.force === true ? "forceRetry" : "retry")(),
    output<T>(given?: { readonly from?: number }) {
      let rest = given;
      const open = () => begin("output", [rest]);
      const onItem = (event: unknown) => rest = { from: Object(event).index + 1 };
      // The caller names the type of the items.
      return subscription(host, open(), open, { onItem }) as ReplyStream<OutputEvent<T>>;
    },
    async result() {
      const { clock } = host;
      const deadline = clock.now() + (options.timeoutMs ?? Infinity);
      const leftMs = () => deadline < Infinity ? Math.max(0, deadline - clock.now()) : undefined;
      const open = () => begin("result", [], { timeoutMs: leftMs() });
      for (let reply = open().reply;; reply = callAgain(host, open, options.signal)) {
        try {
          return await reply;
        } catch (error) {
          if (!isInterruption(error) || host.closed.aborted) throw error;
        }
      }
    },
    $with: (more) => clientRun(host, name, { ...options, ...checkCallOptions(more) }),
  };
}
