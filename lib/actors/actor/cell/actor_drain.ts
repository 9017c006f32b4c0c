/** Stops an actor once it has handled the messages that wait for it. */

import { outsideCalls, runAcrossTurns } from "../current_call.ts";
import type { ActorCell } from "./actor_cell.ts";
import type { ActorRunner } from "./actor_runner.ts";

/**
 * The drain of one actor. It outlasts restarts, as the mailbox does.
 *
 * It does not wait for streams, since a subscription never ends by itself.
 */
export class ActorDrain {
  readonly #cell: ActorCell;
  readonly #ended = Promise.withResolvers<void>();
  #isCheckDue = false;
  /** The runner whose instance in a worker was told to drain. */
  #forwardedBy: ActorRunner | undefined = undefined;

  constructor(cell: ActorCell) {
    this.#cell = cell;
  }

  /** Resolves when the actor has ended. Rejects if its worker has found a call cycle. */
  get ended(): Promise<void> {
    return this.#ended.promise;
  }

  /**
   * To be called whenever the actor may have run out of work. It looks in a later turn, since a
   * call counts as running only once its handler has returned a promise.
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

  /** The cell in the worker has a mailbox too. It stops by itself, and its end ends this cell. */
  #forward(runner: ActorRunner): void {
    if (this.#forwardedBy === runner) return;
    this.#forwardedBy = runner;
    // As a hook, so that the worker learns which handlers wait for the drain.
    runAcrossTurns(runner.hookEnvelope, () => runner.drainInWorker())?.catch(this.#ended.reject);
  }
}
