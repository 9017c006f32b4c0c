/**
 * Judges `concurrency.overlap` by what callers were told, what code has run and what the storage has
 * accepted, all in one order. It uses none of the runtime's rules.
 *
 * A run _has its key_ from its first code until the write of its end. Code that runs later does not
 * count, since a frozen node may still run some of a run that has ended elsewhere.
 */

import type * as pul from "../../../../mod.ts";
import type { JournalRecord } from "../../../../lib/services/workflow/journal/journal_records.ts";
import { isOpen } from "../team_rules.ts";

/** The values of `overlap` that promise something. */
export type Mode = "wait" | "skip" | "latest" | "replace";

/** One write of a run. */
export interface Commit {
  readonly state: pul.RunState;
  readonly isPaused: boolean;
  readonly records: readonly JournalRecord[];
}

/** The records with which a run's code begins something. */
const BEGINNINGS = ["attempt", "sleep", "wait", "child"];

/** What is known of a run. Its times are positions in the referee's order, `Infinity` for "not yet". */
export class WatchedRun {
  readonly id: string;
  readonly key: string;
  readonly parent: WatchedRun | undefined;
  /** When its start was first called. */
  readonly called: number;
  /** When a start was first answered, with `true` or with `false`. */
  answered: number = Infinity;
  /** When its first step began. */
  began: number = Infinity;
  /** When its start was first called, or its last retry was stored. */
  queued: number;
  /** When it has ended for the first time. After that it replaces nobody. */
  firstEnded: number = Infinity;
  /** When it has last ended; `Infinity` again after a retry. */
  ended: number = Infinity;
  state: pul.RunState = "not-started";
  hasKey = false;
  wasReplayed = false;
  hasSlept = false;
  hasPaused = false;
  isRetried = false;
  /** Whether a caller has tried to cancel or delete it. */
  isDisturbed = false;
  /** Whether it has an open attempt, outside of a clean-up. Those need a slot of `total`. */
  isWorking = false;
  isCancelled = false;
  /** Whether it waits for an event that nobody sends. Only a cancel ends it then. */
  isStuck = false;

  constructor(id: string, key: string, called: number, parent?: WatchedRun) {
    this.parent = parent;
    this.id = id;
    this.key = key;
    this.called = called;
    this.queued = called;
  }

  get isWithdrawn(): boolean {
    return this.isDisturbed || this.parent?.isDisturbed === true;
  }

  /** Whether the runtime has cancelled it by itself. */
  get isDropped(): boolean {
    return this.state === "cancelled" && !this.isWithdrawn;
  }

  /** Whether its start was answered before that of the other was called. */
  precedes(other: WatchedRun): boolean {
    return this.answered < other.called;
  }
}

/** The referee of one seed. */
export class Referee {
  readonly mode: Mode;
  readonly #total: number;
  readonly #reach: (name: string) => void;
  readonly #runs = new Map<string, WatchedRun>();
  /** The runs that were started while another had their key, and answered before it ended. */
  readonly #latecomers = new Set<WatchedRun>();
  /** The runs that waited for their key when a later start was answered, with that later run. */
  readonly #outdated = new Map<WatchedRun, WatchedRun>();
  readonly #broken: string[] = [];
  #position = 0;

  /** @param reach Is told of the cases that happen. */
  constructor(mode: Mode, total: number, reach: (name: string) => void) {
    this.mode = mode;
    this.#total = total;
    this.#reach = reach;
  }

  get isReplacing(): boolean {
    return this.mode === "latest" || this.mode === "replace";
  }

  run(id: pul.EntityKey): WatchedRun {
    return this.#runs.get(String(id))!;
  }

  runsOf(key: string): WatchedRun[] {
    return [...this.#runs.values()].filter((run) => run.key === key);
  }

  /** A start is about to be called, with a new id. */
  onCall(key: string): WatchedRun {
    const run = new WatchedRun(`${key}-${this.#runs.size}`, key, this.#next());
    this.#runs.set(run.id, run);
    return run;
  }

  /** A run asks for its child, perhaps in a replay. */
  onChild(parent: WatchedRun, step: string, key: string): void {
    const id = String([parent.id, step]);
    if (this.#runs.has(id)) return;
    this.#runs.set(id, new WatchedRun(id, key, this.#next(), parent));
  }

  onAnswer(run: WatchedRun): void {
    if (run.answered < Infinity) return;
    run.answered = this.#next();
    const others = this.#others(run);
    const holder = others.find(({ hasKey }) => hasKey);
    if (holder === undefined) return;
    this.#reach("a start while another run has the key");
    if (holder.began < run.called && !holder.isRetried) this.#latecomers.add(run);
    for (const other of others) {
      if (other.precedes(run) && !other.wasReplayed) this.#outdated.set(other, run);
    }
  }

  /**
   * The workflow's function is called. A node with an outdated copy of an ended run may do that,
   * but cannot begin a step.
   */
  onReplay(run: WatchedRun): void {
    if (run.ended < Infinity) return;
    run.wasReplayed = true;
    if (!run.isRetried) this.#takeKey(run);
  }

  /** The function of a step is called. */
  onStep(run: WatchedRun): void {
    // The code of a retried run may be left over from before, so only its records count.
    if (run.ended === Infinity && !run.isRetried) this.#takeKey(run);
    run.began = Math.min(run.began, this.#next());
  }

  onCommit(run: WatchedRun, { state, isPaused, records }: Commit): void {
    for (const record of records) this.#onRecord(run, record);
    run.state = state;
    run.hasPaused ||= isPaused;
    if (isPaused && this.#hasQueue(run)) this.#reach("a pause of the run that has the key");
    if (isOpen(state)) return;
    run.ended = Math.min(run.ended, this.#next());
    run.firstEnded = Math.min(run.firstEnded, run.ended);
    run.hasKey = false;
    run.isWorking = false;
  }

  /** Returns the function that judges the answer to a `status` that is about to be called. */
  onStatus(run: WatchedRun): (status: pul.RunStatus) => void {
    const holder = this.#others(run).find(({ hasKey, isRetried }) => hasKey && !isRetried);
    return ({ blockedBy }) => {
      if (blockedBy === undefined || !holder?.hasKey || holder.isRetried) return;
      this.#reach("a status that names the run with the key");
      if (this.run(blockedBy) === holder) return;
      this.#broken.push(`a status names the run with the key: ${blockedBy} is not ${holder.id}`);
    };
  }

  /** The promises that can never be mended. */
  get broken(): readonly string[] {
    return this.#broken;
  }

  /** The runs that have not ended, or whose start was answered but is not stored. */
  get open(): WatchedRun[] {
    return [...this.#runs.values()].filter(({ state, answered }) =>
      state === "not-started" ? answered < Infinity : isOpen(state)
    );
  }

  /** The promises about cancelled runs that are broken, once all runs have ended. */
  verdict(): string[] {
    return [...this.#runs.values()].flatMap((run) => {
      const broken = run.isDropped ? this.#judgeDropped(run) : this.#judgeKept(run);
      return broken === undefined ? [] : [`${broken}: ${run.id}`];
    });
  }

  #onRecord(run: WatchedRun, record: JournalRecord): void {
    const { kind } = record;
    // The retry of a parent starts its child anew if the child has done nothing.
    if (kind === "retry" || (kind === "start" && run.parent && run.ended < Infinity)) {
      if (kind === "retry" && !record.isForced) this.#judgeRetry(run);
      run.isRetried = true;
      run.queued = this.#next();
      run.isCancelled = false;
      run.ended = Infinity;
      if (this.#others(run).some(({ hasKey }) => hasKey)) this.#reach("a retry behind another run");
    }
    if (BEGINNINGS.includes(kind)) {
      this.#takeKey(run);
      run.began = Math.min(run.began, this.#next());
    }
    if (run.parent && kind === "retry") this.#reach("a retry of a child");
    if (this.#hasQueue(run)) this.#reach(`a queue behind a record "${kind}"`);
    run.hasSlept ||= kind === "sleep";
    if (kind === "cancel") this.#judgeCancel(run);
    run.isCancelled ||= kind === "cancel";
    if (!("step" in record) && kind !== "cancel") return;
    run.isWorking = kind === "attempt" && !run.isCancelled;
    const working = [...this.#runs.values()].filter(({ isWorking }) => isWorking);
    if (working.length <= this.#total) return;
    this.#broken.push(`"total" is not exceeded: ${working.map(({ id }) => id)} work`);
  }

  /** With `"replace"`, the runtime cancels a run only for another one that was started after it. */
  #judgeCancel(run: WatchedRun): void {
    if (this.mode !== "replace" || run.isWithdrawn || run.parent?.isCancelled) return;
    if (run.parent && run.parent.ended < Infinity) return;
    if (run.hasKey) this.#reach("a cancel of the run that has the key");
    if (run.isStuck) this.#reach("a run that only its replacement ends");
    if (run.isRetried) this.#reach("a retried run that is replaced");
    // A run that has begun, or has ended before this one was started or retried, is not later.
    const isLater = (other: WatchedRun) =>
      other.state !== "not-started" && other.began === Infinity && !other.precedes(run) &&
      other.firstEnded > run.queued;
    if (this.#others(run).some(isLater)) return;
    this.#broken.push(`"replace" cancels only for a later run: ${run.id}`);
  }

  #judgeRetry(run: WatchedRun): void {
    const later = this.#others(run).find(({ began }) => began > run.ended && began < Infinity);
    if (!this.isReplacing || later === undefined) return;
    if (this.mode === "latest" && run.parent && run.began === Infinity) return; // it queues again
    this.#broken.push(`no run is retried after a later one: ${run.id} after ${later.id}`);
  }

  #takeKey(run: WatchedRun): void {
    if (run.hasKey) return;
    for (const other of this.#others(run)) {
      const broken = this.#judgeBeginning(run, other);
      if (broken) this.#broken.push(`${broken}: ${run.id} begins, ${other.id} is ${other.state}`);
    }
    run.hasKey = true;
  }

  #judgeBeginning(run: WatchedRun, other: WatchedRun): string | undefined {
    if (other.hasKey) return "no two runs of a key overlap";
    const isFirstTime = run.began === Infinity;
    const isOvertaken = isFirstTime && run.precedes(other) && other.began < Infinity;
    return isOvertaken ? "runs begin in the order of their starts" : undefined;
  }

  #judgeDropped(run: WatchedRun): string | undefined {
    if (this.mode === "wait") return '"wait" cancels no run';
    this.#reach("a run that the runtime cancels");
    if (this.mode === "replace") return undefined; // `#judgeCancel` has judged it
    // A run whose first write is lost has not begun, although its function was called.
    const hasRun = run.began < Infinity || (this.mode === "skip" && run.wasReplayed);
    if (hasRun) return "a run that is left out has run no code";
    if (this.mode === "latest") {
      return this.#isServed(run) ? undefined : '"latest" never loses the last request';
    }
    const wasOpen = ({ state, isDropped, called, ended }: WatchedRun) =>
      state !== "not-started" && !isDropped && called < run.ended && ended > run.called;
    return this.#others(run).some(wasOpen) ? undefined : '"skip" skips only beside an open run';
  }

  /**
   * Whether a chain of later runs leads from a cancelled run to one that has begun after its start,
   * or that a caller has withdrawn. Each of them was started before the previous one ended.
   */
  #isServed(request: WatchedRun): boolean {
    const chain = new Set([request]);
    for (const run of chain) {
      for (const next of this.#others(run)) {
        if (next.precedes(run) || next.called > run.ended) continue;
        if (next.isDropped) chain.add(next);
        else if (next.began < Infinity ? next.began > request.called : next.isWithdrawn) {
          return true;
        }
      }
    }
    return false;
  }

  #judgeKept(run: WatchedRun): string | undefined {
    if (run.began === Infinity) return undefined;
    if (this.mode === "skip" && this.#latecomers.has(run)) return '"skip" skips beside an open run';
    if (!this.isReplacing) return undefined;
    const isOutdated = this.#outdated.get(run)?.isWithdrawn === false;
    return isOutdated ? `"${this.mode}" cancels the runs that have not begun` : undefined;
  }

  /** Whether a run has its key, and others wait for it. */
  #hasQueue(run: WatchedRun): boolean {
    return run.hasKey && this.#others(run).some(({ state }) => state === "queued");
  }

  #others(run: WatchedRun): WatchedRun[] {
    return this.runsOf(run.key).filter((other) => other !== run);
  }

  #next(): number {
    return this.#position++;
  }
}
