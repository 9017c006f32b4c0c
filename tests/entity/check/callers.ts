/** Load on entities, with a record of every call. The same for simulated and real nodes. */

import * as pul from "../../../mod.ts";
import { type Clock, sleep } from "../../../lib/base/platform/clock.ts";
import type { Draws } from "../../robustness/simulation/draws.ts";

/** The deadline within which no call of a rolling restart may fail. */
const DEADLINE_MS = 10_000;

/** A key with so many open calls of a caller gets no more, so a slow machine is not overloaded. */
const MAX_OPEN = 4;

/** In a violation: a timer has failed so often that the check must wait longer for it. */
export const IN_BACKOFF = "waits for its backoff";

/** One call. Its times are positions in one sequence of all begins and ends. */
export interface Call<Method, Answer> {
  readonly id: string;
  readonly caller: number;
  readonly key: string;
  readonly method: Method;
  readonly began: number;
  ended?: number;
  answer?: Answer;
  error?: unknown;
}

/** A subclass knows the methods of one class of entities, and its promises. */
export abstract class Callers<Method = string, Answer = unknown> {
  readonly calls: Call<Method, Answer>[] = [];
  readonly draws: Draws;
  readonly deadlineMs: number;
  readonly keys: readonly string[];
  readonly #running = new Map<pul.ActorSystem, { isOver: boolean; ended: Promise<unknown> }>();
  #position = 0;

  constructor(draws: Draws, keys: number, deadlineMs: number = DEADLINE_MS) {
    this.deadlineMs = deadlineMs;
    this.draws = draws;
    this.keys = Array.from({ length: keys }, (_, index) => `k${index}`);
  }

  /** The promises that are broken, once the load is over. Timers may still mend some. */
  abstract violations(system: pul.ActorSystem): Promise<string[]>;

  abstract draw(caller: number): Method;

  abstract send(call: Call<Method, Answer>, system: pul.ActorSystem): Promise<Answer>;

  /** The calls that have failed although their method did not throw. */
  get failures(): readonly Call<Method, Answer>[] {
    return this.calls.filter(({ error }) => error && !pul.isPulsingError(error, "business"));
  }

  /** What else the summary of a check says about the load. */
  get findings(): string {
    return `${
      this.calls.filter(({ method, answer }) => method === "remind" && answer).length
    } timers`;
  }

  /** Sends bursts of calls from a system, without waiting for their answers. */
  start(system: pul.ActorSystem, clock: Clock, maxPauseMs: number): void {
    const [caller, { draws }] = [this.#running.size, this];
    const load = { isOver: false, ended: Promise.resolve() };
    this.#running.set(system, load);
    load.ended = (async () => {
      const open = new Map(this.keys.map((key) => [key, new Set<Promise<unknown>>()]));
      while (!load.isOver) {
        const [key, calls] = draws.pick(open);
        for (let n = draws.int(1, 3); n > 0 && calls.size < MAX_OPEN; n--) {
          const call: Promise<unknown> = this.call(system, caller, key, this.draw(caller))
            .then(() => calls.delete(call));
          calls.add(call);
        }
        await sleep(clock, draws.int(1, maxPauseMs));
      }
      await Promise.all(open.values().flatMap((calls) => calls));
    })();
  }

  /** Resolves when the last call of a system has ended. */
  async stop(system: pul.ActorSystem): Promise<void> {
    const load = this.#running.get(system);
    if (load !== undefined) await Object.assign(load, { isOver: true }).ended;
  }

  async call(
    system: pul.ActorSystem,
    caller: number,
    key: string,
    method: Method,
    send: (call: Call<Method, Answer>) => Promise<Answer> = (call) => this.send(call, system),
  ): Promise<Call<Method, Answer>> {
    const id = `c${this.calls.length}`;
    const call: Call<Method, Answer> = { id, caller, key, method, began: this.#position++ };
    this.calls.push(call);
    try {
      call.answer = await send(call);
    } catch (error) {
      call.error = error;
    }
    call.ended = this.#position++;
    return call;
  }
}
