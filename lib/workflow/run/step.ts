/**
 * One step that has no stored result yet: its attempts, their output and their failures.
 *
 * @module
 */

import type { Envelope } from "../../actor/calls/envelope.ts";
import { runAcrossTurns } from "../../actor/current_call.ts";
import { PulsingRuntimeError, PulsingTimeoutError } from "../../errors.ts";
import type { ObservedWork, RunningWork, ServiceHost } from "../../system/services/service_host.ts";
import type { Timer } from "../../world/clock.ts";
import { inMicrotask } from "../../world/microtask.ts";
import { randomFraction } from "../../world/random.ts";
import type { StepContext } from "../workflow_types.ts";
import { nameOf } from "./history.ts";
import type { Journal } from "./journal.ts";
import type { StepRecord } from "./journal_records.ts";
import type { OutputBuffer } from "./output_buffer.ts";
import type { RunHome } from "./run_home.ts";
import { delayAfter, type StepTerms } from "./step_terms.ts";
import { Suspects } from "./suspects.ts";
import { WARNINGS } from "./warnings.ts";

/** What a step needs of the execution that has asked for it. */
export interface StepOwner {
  readonly home: RunHome;
  readonly services: ServiceHost;
  readonly journal: Journal;
  readonly buffer: OutputBuffer;
  /** The steps that have an attempt, or wait for their turn as suspects. */
  readonly active: Set<Step>;
  /** Calls back when all records so far are durable; never if the execution has stopped by then. */
  afterWrite(callback: () => void): void;
  /** The step has ended, or has to be advanced again at the time in its entry. */
  onRest(step: Step): void;
}

interface Attempt {
  readonly envelope: Envelope;
  readonly context: StepContext;
  timer: Timer | undefined;
  work: ObservedWork | undefined;
  /** Its entry in the list of what runs on the node. */
  listed?: { describe(): RunningWork };
}

/** Only its current attempt can emit or end it. Code of an earlier one may go on, without effect. */
export class Step {
  /** Such as `"add#3"`. */
  readonly id: string;
  readonly #owner: StepOwner;
  readonly #run: RunHome;
  readonly #body: (step: StepContext) => unknown;
  readonly #terms: StepTerms;
  #attempt: Attempt | undefined = undefined;
  #leaveSuspects: (() => void) | undefined = undefined;

  constructor(
    owner: StepOwner,
    id: string,
    body: (step: StepContext) => unknown,
    terms: StepTerms,
  ) {
    this.#owner = owner;
    this.#run = owner.home;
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
    const { journal, services, active } = this.#owner;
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
    if (dueAt > services.clock.wallTime()) return this.#owner.onRest(this);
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

  /** Ends the step with a mistake in its code, which no further attempt would fix. */
  refuse(error: unknown): void {
    if (this.#attempt === undefined) return;
    this.#run.warn("a step has failed", { step: this.id, error });
    this.abort(error);
    this.#rest({ kind: "failed", error: this.#owner.journal.encodeError(error) });
  }

  #begin(): void {
    const { journal, services: { nodeId } } = this.#owner;
    const { entries, start } = journal.history;
    if (entries.get(this.id)?.hasOutput) journal.output.push({ kind: "retry", step: this.id });
    this.#add({ kind: "attempt", nodeId });
    const envelope = this.#run.envelopeFor(journal, this);
    const context: StepContext = {
      stepId: `${start?.uid}/${this.id}`,
      attempt: entries.get(this.id)?.attempts ?? 1,
      get signal() {
        return envelope.signal; // made on first use
      },
      emit: (value) => this.#emit(attempt, value),
    };
    const attempt: Attempt = { envelope, context, timer: undefined, work: undefined };
    this.#attempt = attempt;
    this.#owner.afterWrite(() => this.#call(attempt));
  }

  async #call(attempt: Attempt): Promise<void> {
    if (attempt !== this.#attempt) return;
    const { services: { clock, running, node: { loop } }, journal } = this.#owner;
    const { timeoutMs } = this.#terms;
    if (timeoutMs < Infinity) {
      const late = () => this.#fail(attempt, new PulsingTimeoutError(this.id, timeoutMs));
      attempt.timer = clock.setTimer(late, timeoutMs);
    }
    const work = this.#observe(attempt.context.attempt);
    attempt.work = work;
    const { envelope, context } = attempt;
    const body = () => loop.run(envelope, () => runAcrossTurns(envelope, this.#body, context));
    const beganAt = clock.now();
    attempt.listed = { describe: () => this.#describe(attempt, beganAt) };
    running.add(attempt.listed);
    let result: unknown;
    try {
      result = await (work === undefined ? body() : work.run(body));
    } catch (error) {
      return this.#fail(attempt, error);
    } finally {
      if (!loop.isResting) loop.resumed(envelope);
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
    const { journal, services: { clock, random, draining } } = this.#owner;
    if (draining.aborted && Object(error).kind === "shutdown") {
      this.interrupt(error);
      return this.#owner.onRest(this);
    }
    this.abort(error);
    const step = attempt.context;
    const fields = { step: this.id, attempt: step.attempt };
    const delayMs = delayAfter(
      this.#terms,
      { error, step, chance: randomFraction(random) },
      (error) => this.#run.warn('"retryAfter" of a step has failed', { ...fields, error }),
    );
    const stored = journal.encodeError(error);
    if (Object(error).kind !== "business") {
      this.#run.warn("a step has failed", { ...fields, error });
    }
    if (delayMs === "never") return this.#rest({ kind: "failed", error: stored });
    this.#rest({ kind: "backoff", error: stored, dueAt: clock.wallTime() + delayMs });
  }

  #emit(attempt: Attempt, value: unknown): Promise<void> {
    const { journal } = this.#owner;
    try {
      if (attempt !== this.#attempt) throw attempt.envelope.reason ?? lateEmit(this.id);
      const bytes = journal.encode(value, `what step "${this.id}" emits`);
      if (!journal.history.entries.get(this.id)?.hasOutput) this.#add({ kind: "emitted" });
      journal.output.push({ kind: "item", step: this.id, value: bytes });
      return this.#owner.buffer.add(bytes.length);
    } catch (error) {
      if (attempt === this.#attempt) this.refuse(error);
      else if (!attempt.envelope.isCancelled) this.#run.warn(WARNINGS.lateEmit, { step: this.id });
      return quietRejection(error);
    }
  }

  #describe(attempt: Attempt, beganAt: number): RunningWork {
    const { envelope, context } = attempt;
    return {
      kind: "step",
      actor: envelope.cell?.label ?? this.#run.label,
      method: nameOf(this.id),
      beganAt,
      envelope,
      detail: `attempt ${context.attempt}`,
      isCancelled: false,
      cancel: (error) => this.#fail(attempt, error),
    };
  }

  /** Begins the span of an attempt; `undefined` while nothing is measured. */
  #observe(attempt: number): ObservedWork | undefined {
    const { definition: { name: workflow }, id, services } = this.#run;
    return services.observer()?.begin({
      kind: "step",
      workflow,
      name: nameOf(this.id),
      traceparent: this.#owner.journal.history.start?.traceparent,
      attributes: {
        "pulsing.workflow.name": workflow,
        "pulsing.workflow.run": typeof id === "string" ? id : JSON.stringify(id),
        "pulsing.workflow.step": this.id,
        "pulsing.workflow.attempt": attempt,
        "pulsing.node.id": services.nodeId,
      },
    });
  }

  #release(): void {
    const attempt = this.#attempt;
    const leave = this.#leaveSuspects;
    this.#attempt = undefined;
    this.#leaveSuspects = undefined;
    this.#owner.active.delete(this);
    if (attempt?.listed) this.#owner.services.running.delete(attempt.listed);
    attempt?.timer?.cancel();
    attempt?.envelope.done();
    attempt?.work?.end();
    if (attempt === undefined) return leave?.();
    // The next suspect may kill the process, so the end of this one has to be stored first.
    if (leave !== undefined) inMicrotask(() => this.#run.write().then(leave));
  }

  #rest(record: StepRecord): void {
    this.#add(record);
    this.#owner.onRest(this);
  }

  #add(record: StepRecord): void {
    this.#owner.journal.add({ ...record, step: this.id });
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
