/**
 * One step that has no stored result yet: its attempts, their output and their failures.
 *
 * @module
 */

import type { Envelope } from "../../actor/calls/envelope.ts";
import { runAcrossTurns } from "../../actor/current_call.ts";
import { PulsingRuntimeError, PulsingTimeoutError } from "../../errors.ts";
import type { ObservedWork, ServiceHost } from "../../system/services/service_host.ts";
import type { Timer } from "../../world/clock.ts";
import type { LogFields } from "../../world/logger.ts";
import { inMicrotask } from "../../world/microtask.ts";
import { randomFraction } from "../../world/random.ts";
import type { StepContext } from "../workflow_types.ts";
import type { Journal } from "./journal.ts";
import type { StepRecord } from "./journal_records.ts";
import { delayAfter, type StepTerms } from "./step_terms.ts";
import { Suspects } from "./suspects.ts";

/** What a step needs of the execution that has asked for it. */
export interface StepHome {
  readonly services: ServiceHost;
  readonly journal: Journal;
  /** The steps that have an attempt, or wait for their turn as suspects. */
  readonly active: Set<Step>;
  /** Makes the context for code of the run. */
  envelopeFor(step: Step): Envelope;
  /** Begins the span of an attempt; `undefined` while nothing is measured. */
  observe(step: string, attempt: number): ObservedWork | undefined;
  warn(message: string, fields: LogFields): void;
  /** Writes all records so far, also after the execution has stopped. Never rejects. */
  write(): Promise<void>;
  /** Calls back when all records so far are durable; never if this instance has been replaced. */
  afterWrite(callback: () => void): void;
  /** Resolves when there is room for more output. */
  onOutput(bytes: number): Promise<void>;
  /** The step has ended, or has to be advanced again at the time in its entry. */
  onRest(step: Step): void;
}

interface Attempt {
  readonly envelope: Envelope;
  readonly context: StepContext;
  timer: Timer | undefined;
  work: ObservedWork | undefined;
}

/** Only its current attempt can emit or end it. Code of an earlier one may go on, without effect. */
export class Step {
  /** Such as `"add#3"`. */
  readonly id: string;
  readonly #home: StepHome;
  readonly #body: (step: StepContext) => unknown;
  readonly #terms: StepTerms;
  #attempt: Attempt | undefined = undefined;
  #leaveSuspects: (() => void) | undefined = undefined;

  constructor(home: StepHome, id: string, body: (step: StepContext) => unknown, terms: StepTerms) {
    this.#home = home;
    this.id = id;
    this.#body = body;
    this.#terms = terms;
  }

  /** Whether its function runs, or is about to. */
  get hasAttempt(): boolean {
    return this.#attempt !== undefined;
  }

  /** Begins the next attempt, unless it is too early or none is left. */
  advance(): void {
    const { journal, services, active } = this.#home;
    const entry = journal.history.entries.get(this.id);
    const last = entry?.history.at(-1);
    if (last?.state === "running") {
      // A node that is still there has lost the key, not its life.
      const hasMoved = last.nodeId !== services.nodeId &&
        services.cluster.standing(last.nodeId) === "member";
      this.#add({ kind: hasMoved ? "interrupted" : "lost" });
    }
    const { attempts = 0, deaths = 0, dueAt = 0, error } = entry ?? {};
    if (attempts >= this.#terms.attempts) {
      const isLost = entry?.history.at(-1)?.state === "lost" || error === undefined;
      return this.#rest({
        kind: "failed",
        error: isLost ? journal.encodeError(died(this.id)) : error,
      });
    }
    if (dueAt > services.clock.wallTime()) return this.#home.onRest(this);
    active.add(this);
    if (deaths === 0) return this.#begin();
    const isAlone = deaths > 1 || attempts + 1 === this.#terms.attempts;
    this.#leaveSuspects = services.service(Suspects).enter({ isAlone, begin: () => this.#begin() });
  }

  /** Ends the attempt without a record, and aborts its signal. */
  abort(reason: unknown): void {
    const attempt = this.#attempt;
    attempt?.work?.end(reason);
    this.#release();
    attempt?.envelope.cancel(reason);
  }

  /** Ends the attempt so that it does not count. */
  interrupt(reason: unknown): void {
    if (this.#attempt !== undefined) this.#add({ kind: "interrupted" });
    this.abort(reason);
  }

  /** Ends the step with a mistake in its code, which no further attempt would mend. */
  refuse(error: unknown): void {
    if (this.#attempt === undefined) return;
    this.#home.warn("a step has failed", { step: this.id, error });
    this.abort(error);
    this.#rest({ kind: "failed", error: this.#home.journal.encodeError(error) });
  }

  #begin(): void {
    const { journal, services: { nodeId } } = this.#home;
    const { entries, start } = journal.history;
    if (entries.get(this.id)?.hasOutput) journal.output.push({ kind: "retry", step: this.id });
    this.#add({ kind: "attempt", nodeId });
    const envelope = this.#home.envelopeFor(this);
    const context: StepContext = {
      stepId: `${start?.uid}/${this.id}`,
      attempt: entries.get(this.id)?.attempts ?? 1,
      get signal() {
        return envelope.signal; // made on first use
      },
      emit: (value) => this.#emit(attempt, value),
    };
    const attempt: Attempt = this.#attempt = {
      envelope,
      context,
      timer: undefined,
      work: undefined,
    };
    this.#home.afterWrite(() => void this.#run(attempt));
  }

  async #run(attempt: Attempt): Promise<void> {
    if (attempt !== this.#attempt) return;
    const [{ services: { clock }, journal }, { timeoutMs }] = [this.#home, this.#terms];
    if (timeoutMs < Infinity) {
      const late = () => this.#fail(attempt, new PulsingTimeoutError(this.id, timeoutMs));
      attempt.timer = clock.setTimer(late, timeoutMs);
    }
    const work = attempt.work = this.#home.observe(this.id, attempt.context.attempt);
    const body = () => runAcrossTurns(attempt.envelope, this.#body, attempt.context);
    let result: unknown;
    try {
      result = await (work === undefined ? body() : work.run(body));
    } catch (error) {
      return this.#fail(attempt, error);
    }
    if (attempt !== this.#attempt) return;
    try {
      const value = journal.encode(result, `the result of step "${this.id}"`);
      this.#release();
      this.#rest({ kind: "done", value });
    } catch (error) {
      this.refuse(error);
    }
  }

  #fail(attempt: Attempt, error: unknown): void {
    if (attempt !== this.#attempt) return;
    const { journal, services: { clock, random, draining } } = this.#home;
    if (draining.aborted && Object(error).kind === "shutdown") {
      this.interrupt(error);
      return this.#home.onRest(this);
    }
    this.abort(error);
    const [step, fields] = [attempt.context, { step: this.id, attempt: attempt.context.attempt }];
    const delayMs = delayAfter(
      this.#terms,
      { error, step, chance: randomFraction(random) },
      (error) => this.#home.warn('"retryAfter" of a step has failed', { ...fields, error }),
    );
    const stored = journal.encodeError(error);
    if (Object(error).kind !== "business") {
      this.#home.warn("a step has failed", { ...fields, error });
    }
    if (delayMs === "never") return this.#rest({ kind: "failed", error: stored });
    this.#rest({ kind: "backoff", error: stored, dueAt: clock.wallTime() + delayMs });
  }

  #emit(attempt: Attempt, value: unknown): Promise<void> {
    const { journal } = this.#home;
    try {
      if (attempt !== this.#attempt) throw attempt.envelope.reason ?? lateEmit(this.id);
      const bytes = journal.encode(value, `what step "${this.id}" emits`);
      if (!journal.history.entries.get(this.id)?.hasOutput) this.#add({ kind: "emitted" });
      journal.output.push({ kind: "item", step: this.id, value: bytes });
      return this.#home.onOutput(bytes.length);
    } catch (error) {
      if (attempt === this.#attempt) this.refuse(error);
      return quietRejection(error);
    }
  }

  #release(): void {
    const [attempt, leave] = [this.#attempt, this.#leaveSuspects];
    this.#attempt = this.#leaveSuspects = undefined;
    this.#home.active.delete(this);
    attempt?.timer?.cancel();
    attempt?.envelope.done();
    attempt?.work?.end();
    if (attempt === undefined) return leave?.();
    // The next suspect may kill the process, so the end of this one has to be stored first.
    if (leave !== undefined) inMicrotask(() => void this.#home.write().then(leave));
  }

  #rest(record: StepRecord): void {
    this.#add(record);
    this.#home.onRest(this);
  }

  #add(record: StepRecord): void {
    this.#home.journal.add({ ...record, step: this.id });
  }
}

/** A rejection that does not end the process if nobody awaits it. */
export function quietRejection(error: unknown): Promise<never> {
  const rejected = Promise.reject(error);
  rejected.catch(() => {});
  return rejected;
}

function died(step: string): Error {
  return new PulsingRuntimeError(
    `Cannot finish step "${step}": its last attempt has died with its process or its storage`,
    { kind: "node-lost" },
  );
}

function lateEmit(step: string): Error {
  return new TypeError(`Cannot emit after step "${step}" has ended: await the code that emits`);
}
