/**
 * Stores what callbacks change in the state outside of any call, or says that it cannot.
 *
 * Comparing the state costs too much to do it all the time. So it is compared after such code has
 * used `this.state`, and when the instance ends. A change through a part that a callback has kept
 * passes no accessor. For that, the state is compared before a turn too, unless it is large and has
 * just been compared.
 *
 * @module
 */

import { currentEnvelope, outsideCalls } from "../../actor/current_call.ts";
import { Snapshot } from "./change_check.ts";
import type { EntityCell } from "./entity_cell.ts";
import type { Transactions } from "./transactions.ts";
import type { WorkingState } from "./working_state.ts";

const ADVICE = "await the callback in its method, or let it call a method of the entity";
const AFTER_END = `the state was changed after its instance had ended, and is lost: ${ADVICE}`;
const AFTER_UNDO =
  `the state was changed after a failed call had replaced it, and is lost: ${ADVICE}`;
const USED_MEANWHILE =
  `a callback used the state during a call that failed, which undoes its changes: ${ADVICE}`;
const UNDONE = `a failed call has undone changes that may be those of a callback: ${ADVICE}`;

/** The late changes of one instance. */
export class LateChanges {
  readonly #cell: EntityCell;
  readonly #state: WorkingState;
  readonly #transactions: Transactions;
  /** Whether code outside of the running turn has used the state since the last comparison. */
  #isUsed = false;
  #isScheduled = false;
  /** Whether the state was compared before the running turn, and whether that has used it. */
  #wasCompared = false;
  #isUsedByTurn = false;
  /** Whether a callback was seen to change a part that it had kept. */
  #hasKeptParts = false;

  constructor(cell: EntityCell, state: WorkingState, transactions: Transactions) {
    this.#cell = cell;
    this.#state = state;
    this.#transactions = transactions;
    state.watch(() => this.#onUse());
    transactions.onUndo = (turn) => this.#onUndo(turn);
  }

  /** Stores them before a turn begins, so that its failure does not undo them. */
  beforeTurn(): void {
    const [{ committed, snapshot }, { writer, node }] = [this.#state, this.#cell];
    const isUsed = this.#isUsed;
    this.#isUsedByTurn = false;
    this.#wasCompared = isUsed ||
      (writer.isOpen && (this.#hasKeptParts || snapshot.takeTurn(node.clock)));
    if (this.#wasCompared) this.store();
    if (!isUsed && this.#state.committed.state !== committed.state) this.#hasKeptParts = true;
  }

  /** Does nothing during a turn, whose changes they join. */
  store(): void {
    const { writer, entity } = this.#cell;
    if (writer.isOpen && this.#transactions.running !== undefined) return;
    this.#isUsed = false;
    try {
      if (writer.isOpen) this.#state.commit();
      else if (this.#state.isChanged) entity.warn(AFTER_END);
    } catch (error) {
      this.#state.undo();
      entity.warn("a callback's change of the state cannot be stored, and was undone", { error });
    }
  }

  #onUse(): void {
    const { running } = this.#transactions;
    if (running !== undefined && running === currentEnvelope()) {
      return void (this.#isUsedByTurn = true);
    }
    this.#isUsed = true;
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    outsideCalls(() =>
      this.#cell.node.clock.defer(() => {
        this.#isScheduled = false;
        const { state, writer } = this.#cell;
        const mayStore = state === "running" || !writer.isOpen; // never before `migrate`
        if (mayStore && this.#isUsed) this.store();
      })
    );
  }

  /** Nothing tells a change through a kept part from one of the turn, so this goes by the signs. */
  #onUndo(turn: "sync" | "async"): void {
    const { entity, home, label: actor } = this.#cell;
    const { snapshot, value } = this.#state;
    const isChanged = !snapshot.surelyMatches(value);
    const mayBeLate = isChanged && (turn === "async" || !this.#wasCompared);
    if (this.#isUsed) entity.warn(USED_MEANWHILE);
    else if (mayBeLate && (this.#hasKeptParts || !this.#isUsedByTurn)) entity.warn(UNDONE);
    else if (mayBeLate) home.services.logger.info(UNDONE, { entity: home.definition.name, actor });
    this.#isUsed = false;
    if (!isChanged || !home.keptStates.hasRoom) return;
    try {
      const { length } = home.codec.encode(value);
      watch(this.#cell, { value, snapshot: new Snapshot(value) }, length, AFTER_UNDO);
    } catch { /* it is no plain data, and may change by itself */ }
  }
}

/** Reports later changes to the last state of an instance. */
export function watchEnded(cell: EntityCell, state: WorkingState): void {
  // After a call that was given up, it differs already.
  const isWatched = cell.home.keptStates.hasRoom && state.snapshot.surelyMatches(state.value);
  if (isWatched) watch(cell, state, state.stored.state.length, AFTER_END);
}

function watch(
  { home, label: actor }: EntityCell,
  { value, snapshot }: Pick<WorkingState, "value" | "snapshot">,
  bytes: number,
  warning: string,
): void {
  const check = () => !snapshot.surelyMatches(value) && (home.warn(warning, { actor }), true);
  home.keptStates.add({ value, bytes, check });
}
