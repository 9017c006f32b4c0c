/**
 * Stores what callbacks change in the state outside of any call, or says that it cannot.
 *
 * Comparing the state costs too much to do it all the time. So it is compared after such code has
 * used `this.state`, and when the instance ends.
 *
 * @module
 */

import { currentEnvelope, outsideCalls } from "../../actor/current_call.ts";
import type { EntityCell } from "./entity_cell.ts";
import type { Transactions } from "./transactions.ts";
import type { WorkingState } from "./working_state.ts";

const ADVICE = "await the callback in its method, or let it call a method of the entity";
/** The warning for a change that comes too late to be stored. */
export const LOST_CHANGE: string =
  `the state was changed after its instance had ended, and is lost: ${ADVICE}`;

/** The late changes of one instance. */
export class LateChanges {
  readonly #cell: EntityCell;
  readonly #state: WorkingState;
  readonly #transactions: Transactions;
  /** Whether code outside of the running turn has used the state since the last comparison. */
  #isUsed = false;
  #isScheduled = false;

  constructor(cell: EntityCell, state: WorkingState, transactions: Transactions) {
    this.#cell = cell;
    this.#state = state;
    this.#transactions = transactions;
    state.watch(() => this.#onUse());
    transactions.onUndo = () => this.#onUndo();
  }

  /** Stores them before a turn begins, so that its failure does not undo them. */
  storeIfUsed(): void {
    if (this.#isUsed) this.store();
  }

  /** Does nothing during a turn, whose changes they join. */
  store(): void {
    const { writer, entity } = this.#cell;
    if (writer.isOpen && this.#transactions.running !== undefined) return;
    this.#isUsed = false;
    try {
      if (writer.isOpen) this.#state.commit();
      else if (this.#state.isChanged) entity.warn(LOST_CHANGE);
    } catch (error) {
      this.#state.undo();
      entity.warn("a callback's change of the state cannot be stored, and was undone", { error });
    }
  }

  #onUse(): void {
    const { running } = this.#transactions;
    if (running !== undefined && running === currentEnvelope()) return;
    this.#isUsed = true;
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    outsideCalls(() =>
      this.#cell.node.clock.defer(() => {
        this.#isScheduled = false;
        const { state, writer } = this.#cell;
        if (state === "running" || !writer.isOpen) this.storeIfUsed(); // never before `migrate`
      })
    );
  }

  #onUndo(): void {
    if (!this.#isUsed) return;
    this.#isUsed = false;
    this.#cell.entity.warn(
      `a callback used the state during a call that failed, which undoes its changes: ${ADVICE}`,
    );
  }
}
