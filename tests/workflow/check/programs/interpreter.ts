/** The workflow that runs a program, as the code of one release would. */

import * as pul from "../../../../mod.ts";
import { sleep } from "../../../../lib/base/platform/clock.ts";
import type { Call, Program } from "./program.ts";

export const Programs: pul.Workflows<[Program], void> = pul.workflow<
  pul.Workflows<[Program], void>
>("program");

/** What broken code does at a call. `"insert"` adds a step before it, and `"kind"` makes it a sleep. */
export type Defect = "throw" | "rename" | "remove" | "insert" | "kind";

export interface Release {
  readonly version: number;
  /** The defects of a broken release, by the name of their call. */
  readonly defects?: ReadonlyMap<string, Defect>;
}

/** One declaration of the workflow on a node. */
export interface Host extends Release {
  readonly clock: pul.Clock;
}

/** Is told what one execution does. */
export interface Witness {
  /** Returns how often the function of this step has now been called, in all executions. */
  onStep(step: string): number;
  /** A step has given the workflow its result, which should be its id. */
  onResult(step: string, value: unknown): void;
  onEvent(name: string, value: unknown): void;
  onDefect(step: string, defect: Defect): void;
  /** An error has reached a `catch` or a `finally` that has calls. */
  onCleanUp(): void;
}

/** The signal of the enclosing `"abort"`, as an option of calls. */
interface Scope {
  readonly signal?: AbortSignal;
}

/** One execution of a program. */
export class Interpreter {
  readonly #run: pul.WorkflowContext;
  readonly #host: Host;
  readonly #witness: Witness;
  readonly #stepCounts = new Map<string, number>();

  constructor(run: pul.WorkflowContext, host: Host, witness: Witness) {
    this.#run = run;
    this.#host = host;
    this.#witness = witness;
  }

  async follow(program: Program, scope: Scope = {}): Promise<unknown> {
    const follow = (part: Program) => this.follow(part, scope);
    switch (program.kind) {
      case "sequence":
        for (const part of program.parts) await follow(part);
        return;
      case "all":
        return await Promise.all(program.parts.map(follow));
      case "allSettled":
        return await Promise.allSettled(program.parts.map(follow));
      case "race": {
        const racers = program.parts.map((part, index) => follow(part).then(() => index));
        if (await Promise.race(racers) === 0 && program.ifFirst) await follow(program.ifFirst);
        return;
      }
      case "catch":
      case "undo":
      case "finally":
        try {
          await follow(program.body);
        } catch (error) {
          this.#witness.onCleanUp();
          await follow(program.handler);
          if (program.kind !== "catch") throw error;
        }
        if (program.kind === "finally") await follow(program.handler);
        return;
      case "abort": {
        const controller = new AbortController();
        const { signal } = controller;
        return await this.follow(program.body, { signal }).finally(() => controller.abort());
      }
      case "detach":
        follow(program.body).catch(() => {});
        return;
      case "throw":
        follow(program.asked).catch(() => {});
        throw program.isBusiness ? new pul.PulsingBusinessError(1, "no") : new TypeError("planned");
      case "throwIfCancelled":
        return this.#run.signal.throwIfAborted();
      case "since": {
        const hasBranch = this.#host.version >= program.version;
        const isNew = hasBranch && this.#run.version >= program.version;
        return await follow(isNew ? program.after : program.before);
      }
      default:
        return await this.#callAsReleased(program, scope);
    }
  }

  async #callAsReleased(call: Call, scope: Scope): Promise<unknown> {
    const { name } = call;
    const defect = this.#host.defects?.get(name);
    if (defect === undefined) return await this.#call(call, scope);
    this.#witness.onDefect(`${name}#1`, defect);
    switch (defect) {
      case "throw":
        throw new TypeError(`a bug before ${name}`);
      case "rename":
        return await this.#call({ ...call, name: `renamed-${name}` }, scope);
      case "remove":
        return;
      case "insert":
        await this.#run.step(`before-${name}`, () => {}, scope);
        return await this.#call(call, scope);
      case "kind":
        return await this.#call({ kind: "sleep", name, ms: 100 }, scope);
      default:
        return defect satisfies never;
    }
  }

  #call(call: Call, scope: Scope): Promise<unknown> {
    switch (call.kind) {
      case "step":
        return this.#step(call, scope);
      case "sleep":
        return this.#run.sleep(call.name, { ...scope, afterMs: call.ms });
      case "wait":
        return this.#wait(call, scope);
      case "child":
        return this.#run.child(call.name, Programs, {
          ...scope,
          args: [call.program],
          timeoutMs: call.timeoutMs,
        });
      default:
        return call satisfies never;
    }
  }

  async #step(call: Call & { kind: "step" }, scope: Scope): Promise<void> {
    const { name, cancellable, retryForMs } = call;
    const options = { ...scope, cancellable, attempts: 100, ...retryForMs && { retryForMs } };
    const count = (this.#stepCounts.get(name) ?? 0) + 1;
    this.#stepCounts.set(name, count);
    const id = `${name}#${count}`;
    const work = (step: pul.StepContext) => this.#work(call, step).then(() => id);
    this.#witness.onResult(id, await this.#run.step(name, work, options));
  }

  async #work({ ms, fails }: Call & { kind: "step" }, step: pul.StepContext): Promise<void> {
    const calls = this.#witness.onStep(step.stepId.split("/")[1]!);
    if (ms > 0) await sleep(this.#host.clock, ms, step.signal);
    if (calls > 1 || fails === "never") return;
    throw fails === "step" ? new pul.PulsingBusinessError(1, "declined") : new Error("busy");
  }

  async #wait(call: Call & { kind: "wait" }, scope: Scope): Promise<void> {
    const { name, timeoutMs, catchesTimeout } = call;
    try {
      this.#witness.onEvent(name, await this.#run.waitFor(name, { ...scope, timeoutMs }));
    } catch (error) {
      if (!catchesTimeout || !pul.isPulsingError(error, "timeout")) throw error;
    }
  }
}
