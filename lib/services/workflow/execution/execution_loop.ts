/**
 * The loop that drives an execution (one call of a workflow's function). It settles the promises of
 * the workflow's _entries_, which are its steps, sleeps, waits and children, and begins new work.
 *
 * An execution advances in turns, and the workflow's microtasks run out between them. A turn
 * settles one promise: that of the pending entry whose end was recorded first. Only if no entry is
 * ready does a turn do anything new. A first run and a replay thus go through the same turns, and
 * their promises settle in the same order.
 *
 * An entry is _ready_ once the journal has its end. Before anything new, a replay has to pass its
 * _gate_, the check that the code fits the journal. Its _crash guard_ then waits to see that the
 * replay has not killed the process.
 *
 * @module
 */

import { outsideCalls } from "../../../actors/actor/current_call.ts";
import { afterTicks } from "../../../base/platform/after_ticks.ts";
import { inMicrotask } from "../../../base/platform/microtask.ts";
import { type Entry, takenBy } from "../journal/history.ts";
import type { ReplayableRun } from "../owning_run.ts";
import type { Blame } from "./blame.ts";
import type { Cancellation } from "./cancellation.ts";
import type { UsageWarnings } from "./usage_warnings.ts";
import type { OwnOutput } from "./own_output.ts";
import type { PendingEntries, PendingEntry } from "./pending_entries.ts";
import type { Replay } from "./replay.ts";
import type { ReplayCrashGuard } from "./replay_crash_guard.ts";
import type { ReplayGate } from "./replay_gate.ts";
import type { Ending } from "./run_end.ts";

/** After this many turns in a row, the execution yields to the event loop. */
const TURNS_IN_A_ROW = 256;
/** After turns that have decoded this many bytes, the execution yields to the event loop. */
const BYTES_IN_A_ROW = 1_048_576;

/** The parts of an execution that its turns use. */
export interface LoopParts {
  readonly entries: PendingEntries;
  readonly replay: Replay;
  readonly gate: ReplayGate;
  readonly blame: Blame;
  readonly mistakes: UsageWarnings;
  readonly cancellation: Cancellation;
  readonly output: OwnOutput;
  /** Whether the execution has recorded a child that the journal did not have. */
  hasNewChild(): boolean;
  isStopped(): boolean;
  /**
   * Checks that the replay fits the journal, and pauses the run if not. Returns whether the
   * execution may go on to change the run.
   */
  passGate(): boolean;
  end(ending: Ending): void;
  /** Ends the run with an error that the workflow cannot catch. */
  fail(error: unknown): void;
}

/** Schedules and runs the turns of one execution. No turn runs once the execution has stopped. */
export class ExecutionLoop {
  readonly #run: ReplayableRun;
  readonly #target: LoopParts;
  /** The reads of the output that the workflow has asked for. Each needs a whole turn. */
  readonly #reads: (() => Promise<void>)[] = [];
  /** The crash guard of this replay, until the process has survived the replay. */
  #guard: ReplayCrashGuard | undefined;
  #isIdle = false;
  #turnsInARow = 0;
  #bytesInARow = 0;

  /** @param guard The crash guard of a replay; `undefined` in the first execution of a run. */
  constructor(run: ReplayableRun, target: LoopParts, guard: ReplayCrashGuard | undefined) {
    this.#run = run;
    this.#target = target;
    this.#guard = guard;
  }

  /** Whether no turn is running or scheduled. The first turn counts as scheduled before `start`. */
  get isIdle(): boolean {
    return this.#isIdle;
  }

  /** Queues the first turn, which runs when the workflow's first microtasks have run out. */
  start(): void {
    this.#queueTurn();
  }

  /** Schedules a turn, unless one is scheduled already. */
  wake(): void {
    if (!this.#isIdle) return;
    this.#isIdle = false;
    inMicrotask(this.#queueTurn);
  }

  /** Runs a read of the output in a turn of its own, so that no entry is settled meanwhile. */
  queueRead(read: () => Promise<void>): void {
    this.wake();
    this.#reads.push(read);
  }

  /** Calls back when the process has survived the replay, or at once if no replay is guarded. */
  afterSurvival(callback: () => void): void {
    if (this.#guard === undefined) callback();
    else this.#guard.awaitSurvival(callback);
  }

  readonly #queueTurn = (): void => afterTicks(this.#turn);

  readonly #turn = (): void => {
    const target = this.#target;
    const { entries, gate, cancellation } = target;
    if (target.isStopped()) return;
    gate.release();
    const read = this.#reads.shift();
    if (read !== undefined) {
      outsideCalls(read).then(this.#queueTurn, (error) => target.fail(error));
      return;
    }
    const needsNew = entries.firstReady === undefined && entries.byId.size > 0;
    if (needsNew && !target.passGate()) return;
    if (entries.firstReady === undefined) this.#doNewWork();
    if (target.isStopped()) return;
    // If a step once died with its process, its end is stored before the workflow gets the result.
    // If the code after that step kills the process, the replay is then blamed, not the step.
    if (entries.steps.pollEndedSuspect()) {
      void this.#run.write().then(this.#queueTurn);
      return;
    }
    if (cancellation.announce(entries.firstReady)) return inMicrotask(this.#queueTurn);
    const next = entries.removeFirstReady();
    if (next === undefined) return this.#onIdle();
    this.#settle(next);
    this.#continueOrYield();
  };

  /** Ends a cancelled run after its clean-up, delivers a cancel, begins steps or ends a wait. */
  #doNewWork(): void {
    const { entries, replay, cancellation } = this.#target;
    const { dueEnding } = cancellation;
    if (dueEnding !== undefined) return this.#target.end(dueEnding);
    entries.steps.reviewPostponed();
    const refusal = replay.onProgress({
      hasPending: entries.byId.size > 0,
      hasNewWork: entries.steps.fresh.length > 0 || this.#target.hasNewChild(),
    });
    if (refusal !== undefined) return this.#target.fail(refusal);
    cancellation.deliver();
    if (entries.firstReady !== undefined) return;
    entries.steps.advanceFresh();
    entries.endNextWait();
  }

  /** Notifies the parts of the execution that an entry is settled, and settles its promise. */
  #settle(pending: PendingEntry): void {
    const { journal } = this.#run;
    const { blame, gate, mistakes, output, cancellation } = this.#target;
    const entry = journal.history.entries.get(pending.id) as Entry; // its end has made it ready
    blame.onSettled(entry);
    journal.firstUnseen = Math.max(journal.firstUnseen, (entry.end?.index ?? 0) + 1);
    gate.onSettled(entry);
    mistakes.onSettled(pending, entry);
    output.onEnded(entry);
    cancellation.onSettled(entry);
    try {
      this.#settlePromise(pending, entry);
    } catch (error) {
      this.#target.fail(error);
    }
  }

  /** Gives the workflow the recorded result or error of an entry. Throws if decoding fails. */
  #settlePromise({ resolve, reject, signal, hasList }: PendingEntry, entry: Entry): void {
    const { values } = this.#run.env;
    const { blame } = this.#target;
    if (entry.end?.kind === "aborted" && signal?.aborted) {
      blame.addAbortReason(signal.reason);
      return reject(signal.reason);
    }
    if (entry.error === undefined) {
      this.#bytesInARow += entry.value?.length ?? 0;
      const value = values.decode(entry.value);
      resolve(hasList ? { name: takenBy(entry), value } : value);
      entry.value = undefined; // the next execution reads the journal again
      return;
    }
    const error = values.decodeError(entry.error);
    blame.onStoredError(entry, error);
    reject(error);
  }

  /** Queues the next turn. After many in a row, it yields to the event loop and writes the run. */
  #continueOrYield(): void {
    this.#turnsInARow++;
    if (this.#turnsInARow < TURNS_IN_A_ROW && this.#bytesInARow < BYTES_IN_A_ROW) {
      return inMicrotask(this.#queueTurn);
    }
    this.#turnsInARow = 0;
    this.#bytesInARow = 0;
    this.#run.env.services.clock.defer(() => {
      if (!this.#target.isStopped()) void this.#run.write();
      this.#turn();
    });
  }

  /**
   * Writes the run once no turn has anything to do. A replay first waits until its crash guard
   * confirms that the process has survived.
   */
  #onIdle(): void {
    if (this.#guard !== undefined) return this.#guard.awaitSurvival(() => this.#onSurvived());
    this.#isIdle = true;
    this.#turnsInARow = 0;
    this.#bytesInARow = 0;
    void this.#run.write();
  }

  #onSurvived(): void {
    this.#guard = undefined;
    this.#run.onReplayed();
    inMicrotask(this.#queueTurn);
  }
}

/**
 * Resolves when an execution that was just made has had its first turn, and before any timer or I/O.
 *
 * It does not wait for the execution itself, which may first await its arguments from the very
 * entity that is starting the run.
 */
export function afterFirstTurn(): Promise<void> {
  return new Promise((resolve) => afterTicks(() => afterTicks(resolve)));
}
