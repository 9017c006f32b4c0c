/**
 * Implements a stop with `drain: true`: the actor stops once it has handled the messages that wait
 * in its mailbox.
 *
 * The actor's lifecycle creates the `ActorDrain`, and from then on the actor refuses new messages.
 *
 * @module
 */

import { outsideCalls, runInEnvelope } from "../current_call.ts";
import type { ActorCell } from "./actor_cell.ts";
import type { ActorRunner } from "./actor_runner.ts";

/**
 * The drain of one actor. It outlasts restarts, as the mailbox does.
 *
 * It does not wait for streams, since a subscription never ends by itself.
 */
export class ActorDrain {
  /**
   * Has the actor's mailbox and state. Its `runner` runs the user's object, and a restart replaces
   * it.
   */
  readonly #cell: ActorCell;
  readonly #ended = Promise.withResolvers<void>();
  #isCheckDue = false;
  /**
   * For an actor in a worker: the runner that has already forwarded the drain to the worker thread.
   */
  #forwardedBy: ActorRunner | undefined = undefined;

  constructor(cell: ActorCell) {
    this.#cell = cell;
  }

  /**
   * Resolves when the actor has ended. Rejects if its worker has found a call cycle: a running call
   * of the actor itself waits for the drain.
   */
  get ended(): Promise<void> {
    return this.#ended.promise;
  }

  /**
   * To be called whenever the actor may have run out of work. It checks in a later turn of the
   * event loop, since a call counts as running only once its handler has returned a promise.
   */
  check(): void {
    if (this.#isCheckDue) return;
    this.#isCheckDue = true;
    this.#cell.node.clock.defer(() => {
      this.#isCheckDue = false;
      outsideCalls(() => this.#stopIfDone());
    });
  }

  /** To be called when the actor has ended, for whatever reason. */
  end(): void {
    this.#ended.resolve();
  }

  #stopIfDone(): void {
    const { mailboxLength, runner, state } = this.#cell;
    if (mailboxLength > 0) return;
    if (runner.isInWorker && state === "running") return this.#forward(runner);
    if (runner.runningCalls > runner.openStreams) return;
    this.#cell.stop().catch(this.#ended.reject);
  }

  /**
   * Forwards the drain to the actor's worker, which has a mailbox of its own. The actor stops there
   * once that is empty, and this cell ends with it.
   */
  #forward(runner: ActorRunner): void {
    if (this.#forwardedBy === runner) return;
    this.#forwardedBy = runner;
    // Sent in the context of a hook, so that the request names the handlers that wait for the
    // drain. The worker needs them to detect call cycles.
    runInEnvelope(runner.hookEnvelope, () => runner.drainInWorker())?.catch(this.#ended.reject);
  }
}
