/**
 * One call of a workflow's function, from the top. It replays what is recorded, then goes on.
 *
 * It advances in turns, and the workflow's microtasks run out between two of them. A turn settles
 * one promise: of those that the workflow has asked for, the one whose end was recorded first. Only
 * when there is none does anything new happen. A first run and a replay take the same turns, so they
 * see the same order.
 *
 * @module
 */

import { currentEnvelope, runAcrossTurns } from "../../actor/current_call.ts";
import { PulsingTimeoutError } from "../../errors.ts";
import type { ServiceHost } from "../../system/services/service_host.ts";
import { afterMicrotasks } from "../../world/after_microtasks.ts";
import { inMicrotask } from "../../world/microtask.ts";
import type { WorkflowContext } from "../workflow_types.ts";
import { Agenda } from "./agenda.ts";
import { cancelled, changedKind, ended, insideStep, MAX_STEPS, tooManySteps } from "./errors.ts";
import { type Entry, nameOf } from "./history.ts";
import type { Journal } from "./journal.ts";
import { OpenWaits } from "./open_waits.ts";
import { OutputBuffer } from "./output_buffer.ts";
import { endRun, type Outcome } from "./run_end.ts";
import type { RunHome } from "./run_home.ts";
import { quietRejection, Step, type StepOwner } from "./step.ts";
import { StepPromise } from "./step_promise.ts";
import { checkName, sleepTermsOf, stepTermsOf, type WaitTerms, waitTermsOf } from "./step_terms.ts";
import { WARNINGS } from "./warnings.ts";

/** After this many turns in a row, the event loop gets a turn. */
const TURNS_IN_A_ROW = 256;
/** The same for writes, since a write to memory finishes without the event loop. */
const WRITES_IN_A_ROW = 8;

/** A promise that the workflow has got, and that is not settled. */
interface Asked extends PromiseWithResolvers<unknown> {
  readonly id: string;
  readonly promise: StepPromise;
  /** The number of the turn in which it was asked for. */
  readonly turn: number;
  step?: Step;
  signal?: AbortSignal;
  onAbort?: () => void;
}

/** Once it has stopped, no promise of the workflow settles, so none of its code runs. */
export class Execution implements StepOwner {
  readonly services: ServiceHost;
  readonly journal: Journal;
  readonly active: Set<Step> = new Set();
  readonly home: RunHome;
  readonly buffer: OutputBuffer = new OutputBuffer((callback) => this.afterWrite(callback));
  readonly #counts = new Map<string, number>();
  readonly #asked = new Map<string, Asked>();
  /** Those that have ended, by the index of that record. */
  readonly #ready = new Agenda<Asked>();
  readonly #waits = new OpenWaits();
  /** The steps that were asked for since the workflow last had nothing to take. */
  #fresh: Step[] = [];
  /** The entry behind each error that the workflow has got. */
  readonly #origins = new WeakMap<object, string>();
  /** For each turn, the name of its last entry that settled while another entry was still open. */
  readonly #winners = new Map<number, string>();
  #afterWrite: (() => void)[] = [];
  #settled = 0;
  #hasReplayed = false;
  #isScheduled = false;
  #turns = 0;
  #writes = 0;
  #isStopped = false;
  /** Set while the run leaves this node. Called when no step runs any more. */
  #onDrained: (() => void) | undefined = undefined;

  constructor(home: RunHome, journal: Journal) {
    this.home = home;
    this.services = home.services;
    this.journal = journal;
    this.#isScheduled = true;
    runAcrossTurns(undefined, inMicrotask, () => this.#run());
  }

  /** Whether it is working, as opposed to waiting for a time or an event. It then needs a lease. */
  get isActive(): boolean {
    return this.#isScheduled || this.active.size > 0 || this.#fresh.length > 0 ||
      this.awaitsOutside ||
      this.#onDrained !== undefined; // it takes no events any more
  }

  /** Whether the workflow awaits something that is not a step, a sleep or a wait. */
  get awaitsOutside(): boolean {
    return this.#asked.size === 0 && !this.#isScheduled;
  }

  /** Whether only sleeps and waits are open. */
  get isWaiting(): boolean {
    return !this.isActive && this.#asked.values().every(({ step }) => step === undefined);
  }

  /** When the next sleep, wait or pause ends. */
  get dueAt(): number {
    return this.#waits.dueAt;
  }

  /** Takes a turn soon, since something has happened. */
  wake(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    inMicrotask(this.#queueTurn);
  }

  /** Begins no more attempts, and resolves when the running ones have ended. */
  drain(): Promise<void> {
    return new Promise((resolve) => {
      if (this.#isStopped) return resolve();
      this.#onDrained = resolve;
      for (const step of this.active) {
        if (step.hasAttempt) continue;
        step.abort(undefined);
        this.#fresh.push(step);
      }
      this.wake();
    });
  }

  /** Ends the running attempts so that they do not count. */
  interrupt(reason: Error): void {
    for (const step of this.active) {
      step.interrupt(reason);
      this.#fresh.push(step);
    }
    this.wake();
  }

  /** Aborts the running attempts, and forgets the workflow where it is. */
  stop(reason: () => Error): void {
    this.#isStopped = true;
    const error = this.active.size > 0 ? reason() : undefined;
    for (const step of this.active) step.abort(error);
    for (const { signal, onAbort } of this.#asked.values()) {
      if (onAbort !== undefined) signal?.removeEventListener("abort", onAbort);
    }
    this.buffer.release();
    this.#onDrained?.();
  }

  /** Ends the run, whatever the workflow does. */
  abandon(error: unknown): void {
    this.#end({ error }, undefined);
  }

  afterWrite(callback: () => void): void {
    this.#afterWrite.push(callback);
    this.wake();
  }

  onRest(step: Step): void {
    const entry = this.#entry(step.id);
    const asked = this.#asked.get(step.id);
    if (entry?.end !== undefined && asked !== undefined) this.#ready.add(entry.end.index, asked);
    else if (entry?.dueAt !== undefined) this.#waits.add(entry);
    else this.#fresh.push(step);
    this.wake();
  }

  async #run(): Promise<void> {
    const { journal } = this;
    if (this.#isStopped) return;
    this.#queueTurn();
    try {
      const args = journal.decode(journal.history.start?.args) as unknown[]; // `start` has checked it
      const { body } = this.home.definition;
      const value = await runAcrossTurns(
        this.home.envelopeFor(journal),
        body,
        this.#context(),
        ...args,
      );
      if (!this.#isStopped) this.#checkReturn();
      this.#end({ value }, undefined);
    } catch (error) {
      this.#end({ error }, this.#originOf(error) ?? journal.history.lastFailure);
    }
  }

  /** Warns of what the workflow has forgotten to await. */
  #checkReturn(): void {
    if (!this.#isScheduled) this.home.warn(WARNINGS.awaitOutside);
    const unused = this.#asked.values().find(({ id, promise }) =>
      !promise.isUsed && this.#entry(id)?.end === undefined
    );
    // A step that has not begun is that of a forgotten function, unless it may have lost a race.
    const step = unused ?? (this.#winners.size === 0 ? this.#fresh[0] : undefined);
    if (step !== undefined) this.home.warn(WARNINGS.notAwaited, { step: step.id });
  }

  #context(): WorkflowContext {
    const { user } = this.journal.history.start ?? {};
    const now = () => this.services.clock.wallTime();
    const context = {
      id: this.home.id,
      user: user === undefined ? undefined : JSON.parse(user),
      step: (name, body, options) =>
        this.#ask("step", name, (id) => new Step(this, id, body, stepTermsOf(name, body, options))),
      sleep: (name, options) => this.#ask("sleep", name, () => sleepTermsOf(name, options, now())),
      waitFor: (name, options) => this.#ask("wait", name, () => waitTermsOf(name, options, now())),
    } satisfies WorkflowContext;
    return context;
  }

  /** @typeParam T What the user says that the result is. */
  #ask<T>(kind: Entry["kind"], name: string, plan: (id: string) => Step | WaitTerms): Promise<T> {
    const outer = currentEnvelope()?.payload;
    if (outer instanceof Step) {
      const error = insideStep(kind, name, outer.id);
      outer.refuse(error);
      return quietRejection(error);
    }
    if (this.#isStopped) return new Promise(() => {});
    try {
      const count = (this.#counts.get(checkName(kind, name)) ?? 0) + 1;
      const { promise, resolve, reject } = StepPromise.pending();
      const asked = { id: `${name}#${count}`, turn: this.#settled, promise, resolve, reject };
      const planned = plan(asked.id);
      this.#counts.set(name, count);
      // Between two turns, only a timer, I/O or other foreign code can have resumed the workflow.
      if (!this.#isScheduled) this.home.warn(WARNINGS.awaitOutside, { step: asked.id });
      this.#open(kind, asked, planned);
      return promise as Promise<unknown> as Promise<T>; // as the user says
    } catch (error) {
      return quietRejection(error);
    }
  }

  #open(kind: Entry["kind"], asked: Asked, planned: Step | WaitTerms): void {
    const entry = this.#entry(asked.id);
    const { label } = this.home;
    if (entry !== undefined && entry.kind !== kind) {
      return this.abandon(changedKind(label, entry, kind));
    }
    if (entry === undefined) {
      const total = this.#settled + this.#asked.size;
      if (total >= MAX_STEPS) return this.abandon(tooManySteps(label));
      if (total === MAX_STEPS / 2) this.home.warn(WARNINGS.manySteps);
    }
    this.#asked.set(asked.id, asked);
    this.wake();
    if (planned instanceof Step) asked.step = planned;
    else if (planned.signal !== undefined) asked.signal = planned.signal;
    if (entry?.end !== undefined) this.#ready.add(entry.end.index, asked);
    else if (planned instanceof Step) this.#fresh.push(planned);
    else if (kind !== "step") this.#openWait(kind, asked, planned);
  }

  #openWait(kind: "sleep" | "wait", asked: Asked, { dueAt, signal }: WaitTerms): void {
    const { id: step } = asked;
    const { dueAt: recorded, isSkipped } = this.#entry(step) ?? {};
    if (recorded === undefined || isSkipped) {
      this.journal.add({ kind, step, dueAt: recorded ?? dueAt });
    }
    if (kind === "wait" && recorded === undefined) this.#checkRival(asked);
    this.#waits.add(this.#entry(step) as Entry); // the record has made it
    if (signal === undefined) return;
    asked.onAbort = () => this.#reject(asked, "aborted", signal.reason);
    if (signal.aborted) asked.onAbort();
    else signal.addEventListener("abort", asked.onAbort);
  }

  /**
   * Warns of an earlier wait of the same name that seems to have lost a race: something of another
   * name was asked for together with it, and has settled. Other waits are meant to share the events.
   */
  #checkRival({ id: step }: Asked): void {
    const name = nameOf(step);
    const rival = this.#asked.get(this.#waits.oldest(name)?.step ?? "");
    if (!rival?.promise.isUsed || (this.#winners.get(rival.turn) ?? name) === name) return;
    this.home.warn(WARNINGS.rivalWait, { step, earlier: rival.id });
  }

  readonly #queueTurn = (): void => afterMicrotasks(this.#turn);

  readonly #turn = (): void => {
    if (this.#isStopped) return;
    if (this.#ready.first === undefined && this.#onDrained === undefined) this.#decide();
    const next = this.#ready.shift();
    if (next === undefined) {
      this.#isScheduled = false;
      this.#turns = 0;
      if (this.active.size === 0) this.#onDrained?.();
      return this.#flush();
    }
    this.#settle(next);
    this.#turns++;
    if (this.#turns % TURNS_IN_A_ROW !== 0) return inMicrotask(this.#queueTurn);
    this.#flush();
    this.services.clock.defer(this.#turn);
  };

  /**
   * Delivers a cancel, begins steps, or ends a wait.
   *
   * A wait ends in the same turn that settles it, so an abort cannot come between the two.
   */
  #decide(): void {
    const { history } = this.journal;
    if (!this.#hasReplayed && this.#asked.size > 0) this.#skipTheRest();
    if (history.cancel === "asked" && this.#asked.size > 0) {
      const error = cancelled(this.home.label);
      this.#fresh = [];
      return this.#asked.forEach((asked) => this.#reject(asked, "cancelled", error));
    }
    for (const step of this.#fresh.splice(0)) step.advance();
    while (this.#ready.first === undefined) {
      const { entry, by } = this.#waits.take(history, this.services.clock.wallTime()) ?? {};
      const asked = entry && this.#asked.get(entry.step);
      if (entry === undefined || asked === undefined) return;
      if (asked.step !== undefined) asked.step.advance();
      else if (entry.kind === "wait" && by === "time") {
        const waitedMs = (entry.dueAt ?? 0) - entry.startedAt;
        const operation = `waitFor("${nameOf(entry.step)}") in ${this.home.label}`;
        this.#reject(asked, "failed", new PulsingTimeoutError(operation, waitedMs));
      } else {
        this.#ready.add(history.length, asked);
        this.journal.add({ kind: "done", step: asked.id });
      }
    }
  }

  /** Ends the replay. What the workflow has not asked for by now was dropped from its code. */
  #skipTheRest(): void {
    const { journal } = this;
    this.#hasReplayed = true;
    let first: string | undefined;
    for (const { step, end, isSkipped } of journal.history.entries.values()) {
      const name = nameOf(step);
      if (Number(step.slice(name.length + 1)) <= (this.#counts.get(name) ?? 0)) continue;
      first ??= step;
      if (end === undefined && !isSkipped) journal.add({ kind: "skipped", step });
    }
    if (first !== undefined) this.home.warn(WARNINGS.notAsked, { step: first });
  }

  #reject(asked: Asked, kind: "failed" | "aborted" | "cancelled", error: unknown): void {
    const entry = this.#entry(asked.id);
    const { journal } = this;
    if (entry?.end !== undefined) return;
    if (entry !== undefined) this.#waits.delete(entry);
    this.#ready.add(journal.history.length, asked);
    journal.add({ kind, step: asked.id, error: journal.encodeError(error) });
    asked.step?.abort(error);
    this.wake();
  }

  #settle({ id, turn, resolve, reject, signal, onAbort }: Asked): void {
    const entry = this.#entry(id) as Entry; // its end has made it ready
    this.#asked.delete(id);
    this.#settled++;
    if (this.#asked.size > 0) this.#winners.set(turn, nameOf(id));
    if (onAbort !== undefined) signal?.removeEventListener("abort", onAbort);
    try {
      if (entry.end?.kind === "aborted" && signal?.aborted) return reject(signal.reason);
      const outcome = this.journal.decode(entry.error?.bytes ?? entry.value);
      entry.value = undefined; // the next execution reads the journal again
      if (entry.error === undefined) return resolve(outcome);
      if (entry.end?.kind === "failed") this.#origins.set(Object(outcome), id);
      reject(outcome);
    } catch (error) {
      this.abandon(error);
    }
  }

  #flush(): void {
    const callbacks = this.#afterWrite.splice(0);
    const goOn = () => {
      if (!this.#isStopped) callbacks.forEach((callback) => callback());
    };
    void this.home.write().then((isStored) => {
      if (!isStored || callbacks.length === 0) return;
      this.#writes++;
      if (this.#writes % WRITES_IN_A_ROW === 0) this.services.clock.defer(goOn);
      else goOn();
    });
  }

  #end(outcome: Outcome, culprit: string | undefined): void {
    if (this.#isStopped) return;
    endRun(this.home, this.journal, { outcome, culprit });
    this.stop(() => ended(this.home.label));
    this.#flush();
  }

  /** The entry whose error this is, or was caused by. */
  #originOf(error: unknown, depth = 8): string | undefined {
    if (!(error instanceof Error) || depth === 0) return undefined;
    return this.#origins.get(error) ?? this.#originOf(error.cause, depth - 1);
  }

  #entry(id: string): Entry | undefined {
    return this.journal.history.entries.get(id);
  }
}
