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

import type { Envelope } from "../../actor/calls/envelope.ts";
import { currentEnvelope, outsideCalls } from "../../actor/current_call.ts";
import { Snapshot } from "./change_check.ts";
import { ChangeOrigin } from "./change_origin.ts";
import type { EntityCell } from "./entity_cell.ts";
import { KeptState } from "./kept_parts.ts";
import type { Transactions } from "./transactions.ts";
import type { WorkingState } from "./working_state.ts";

const ADVICE = "await the callback in its method, or let it call a method of the entity";
const AFTER_END = `the state was changed after its instance had ended, and is lost: ${ADVICE}, ` +
  "and copy objects of other code before they go into the state";
const AFTER_UNDO =
  `the state was changed after a failed call had replaced it, and is lost: ${ADVICE}`;
const UNDONE = `a failed call has undone what other code had changed in the state: ${ADVICE}`;
const MAYBE_UNDONE = "a failed call has undone changes that may not all be its own: that is fine " +
  `unless a late callback changes the state, and then ${ADVICE}`;

/** For each message that has used a state, the lease that keeps that state watched. */
const leases = new WeakMap<Envelope, object>();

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
  /** Set once the running turn waits, if the state was compared before it. */
  #origin: ChangeOrigin | undefined = undefined;
  /** Stands for the working state, until a rollback replaces that. */
  #lease: object = {};

  constructor(cell: EntityCell, state: WorkingState, transactions: Transactions) {
    this.#cell = cell;
    this.#state = state;
    this.#transactions = transactions;
    state.watch(() => this.#onUse());
    transactions.onWait = () => this.#onWait();
    transactions.onUndo = (envelope, turn) => this.#onUndo(envelope, turn);
  }

  /** Stores them before a turn begins, so that its failure does not undo them. */
  beforeTurn(): void {
    const [{ committed, snapshot }, { writer, node }] = [this.#state, this.#cell];
    const isUsed = this.#isUsed;
    this.#isUsedByTurn = false;
    this.#origin = undefined;
    this.#wasCompared = isUsed ||
      (writer.isOpen && (this.#hasKeptParts || snapshot.takeTurn(node.clock)));
    if (this.#wasCompared) this.store();
    if (!isUsed && this.#state.committed.state !== committed.state) this.#hasKeptParts = true;
  }

  /** Does nothing during a turn, whose changes they join, or for `onStop` after a delete. */
  store(): void {
    const { writer, entity } = this.#cell;
    if (writer.isOpen && this.#transactions.running !== undefined) return;
    this.#isUsed = false;
    try {
      if (writer.isOpen) this.#state.commit();
      else if (this.#state.isChanged && !this.#state.isDeleting) entity.warn(AFTER_END);
    } catch (error) {
      this.#state.undo();
      entity.warn("a callback's change of the state cannot be stored, and was undone", { error });
    }
  }

  /** Reports later changes to the last state of the instance, and those that it could not store. */
  onEnd(): void {
    if (this.#transactions.running !== undefined) return; // a call that was given up has changed it
    this.#watch(this.#state, this.#state.stored.state.length, AFTER_END);
  }

  #onUse(): void {
    const envelope = currentEnvelope();
    const isTurn = envelope !== undefined && envelope === this.#transactions.running;
    if (envelope !== undefined && !(isTurn && this.#isUsedByTurn)) {
      leases.set(envelope, this.#lease);
    }
    if (isTurn) {
      this.#isUsedByTurn = true;
      return this.#origin?.onUse();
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

  #onWait(): void {
    if (!this.#wasCompared) return;
    this.#origin = new ChangeOrigin(this.#state);
    if (this.#isUsedByTurn) this.#origin.endStretch();
  }

  #onUndo({ method }: Envelope, turn: "sync" | "async"): void {
    const { snapshot, value, changes } = this.#state;
    const isChanged = !snapshot.surelyMatches(value);
    if (isChanged || (this.#isUsed && changes !== undefined)) this.#reportUndone(method, turn);
    this.#isUsed = false;
    if (!isChanged) return;
    try {
      const { length } = this.#cell.home.codec.encode(value);
      this.#watch({ value, snapshot: new Snapshot(value) }, length, AFTER_UNDO);
    } catch { /* it is no plain data, and may change by itself */ }
    this.#lease = {};
  }

  /** A call may keep a part over an `await`, and a callback may only read. So most signs are doubts. */
  #reportUndone(method: string | undefined, turn: "sync" | "async"): void {
    const isOwn = turn === "sync" ? this.#wasCompared : this.#origin?.isOwn();
    if (isOwn && !this.#isUsed) return;
    const { home, label: actor } = this.#cell;
    if (!this.#isUsedByTurn || this.#hasKeptParts) home.warn(UNDONE, { actor, method });
    else home.warnOnce(MAYBE_UNDONE, { actor, method });
  }

  #watch(state: Pick<WorkingState, "value" | "snapshot">, bytes: number, warning: string): void {
    const { home, label: actor } = this.#cell;
    if (typeof state.value !== "object") return;
    const report = home.warn.bind(home, warning, { actor }); // a closure could hold the lease
    home.keptStates.add(new KeptState(state, bytes, report), this.#lease);
  }
}
