/** The workflow of the checks. It follows a plan, and keeps a trail of every outcome that it gets. */

import * as pul from "../../../mod.ts";
import { type Clock, sleep } from "../../../lib/base/platform/clock.ts";
import { type Random, randomId, randomInteger } from "../../../lib/base/platform/random.ts";
import type { Trace } from "./trace.ts";

export const LEGS = [
  "step",
  "think",
  "parallel",
  "race",
  "rest",
  "waitInTime",
  "waitInRace",
  "stream",
  "streamTooSlowly",
  "gamble",
] as const;

/** What a run does. `"waitForLast"` takes events until it gets one that begins with `LAST`. */
export type Plan = readonly (typeof LEGS[number] | "waitForLast")[];

export const EVENT = "note";
export const LAST = "last";
/** What an attempt emits, if it succeeds: `token/0`, `token/1` and so on. */
export const ITEMS = 3;
/** Begins the message of a run that has failed as planned. */
export const LOST_GAMBLE = "lost a gamble";

const PATIENT = { attempts: 1_000, minBackoffMs: 20, maxBackoffMs: 200 };

/** What a node gives to its runs. */
export interface World {
  readonly clock: Clock;
  readonly random: Random;
  readonly trace: Trace;
}

type Work = (token: string, step: pul.StepContext) => unknown;

/** One execution. The outcomes in its trail are such as `step#2=token`, `took c7` and `slept`. */
export class Trip {
  readonly #run: pul.WorkflowContext;
  readonly #world: World;
  readonly #ids: { run: string; execution: string };
  readonly #trail: string[] = [];
  readonly #counts = new Map<string, number>();

  constructor(run: pul.WorkflowContext, world: World) {
    this.#run = run;
    this.#world = world;
    this.#ids = { run: `${run.id}`, execution: randomId(world.random).slice(-10) };
    world.trace.add({ kind: "execution", ...this.#ids });
  }

  async follow(plan: Plan): Promise<string[]> {
    try {
      for (const leg of plan) await this[leg]();
      return this.#trail;
    } catch (error) {
      if (pul.isPulsingError(error, "cancelled")) {
        this.#trail.push("cancelled");
        await this.#noted(this.#step("clean up"));
      }
      throw error;
    }
  }

  step(): Promise<void> {
    return this.#noted(this.#step("step"));
  }

  /** Long enough to meet a move or an outage, and to outlast a lease. */
  think(): Promise<void> {
    const work = () => sleep(this.#world.clock, randomInteger(this.#world.random, 6_000));
    return this.#noted(this.#step("think", work));
  }

  /** The trail gets the order in which they end, and which of them asks for a second step first. */
  async parallel(): Promise<void> {
    const branch = () => this.#noted(this.#step("branch")).then(() => this.step());
    await Promise.all([branch(), branch(), this.rest()]);
  }

  /** The losers go on beside the next legs. */
  race(): Promise<void> {
    const slept = this.#run.sleep("limit", { afterMs: 150 }).then(() => "slept");
    return this.#noted(Promise.race([this.#step("runner"), this.#step("runner"), slept]));
  }

  rest(): Promise<void> {
    return this.#noted(this.#run.sleep("rest", { afterMs: 400 }).then(() => "slept"));
  }

  waitInTime(): Promise<void> {
    return this.#noted(
      this.#take({ timeoutMs: 1_500 }).catch((error) => {
        if (pul.isPulsingError(error, "timeout")) return "timed out";
        throw error;
      }),
    );
  }

  async waitInRace(): Promise<void> {
    const over = new AbortController();
    const { signal } = over;
    const slept = this.#run.sleep("patience", { afterMs: 1_000, signal }).then(() => "slept");
    await this.#noted(Promise.race([this.#take({ signal }), slept]).finally(() => over.abort()));
  }

  async waitForLast(): Promise<void> {
    const hasLast = () => this.#trail.some((outcome) => outcome.startsWith(`took ${LAST}`));
    while (!hasLast()) await this.#noted(this.#take({}));
  }

  /** The first attempt fails after two items. */
  stream(): Promise<void> {
    return this.#noted(this.#step("stream", async (token, { emit, attempt }) => {
      for (let item = 0; item < ITEMS; item++) {
        if (attempt === 1 && item === 2) throw new Error("the stream broke");
        await emit(`${token}/${item}`);
        await this.#pause(100);
      }
    }));
  }

  /** The first attempt ignores its timeout, and tries to emit and to return beside the second. */
  streamTooSlowly(): Promise<void> {
    const work: Work = async (token, { emit, attempt }) => {
      for (let item = 0; item < ITEMS; item++) {
        await emit(`${token}/${item}`).catch(() => {});
        await sleep(this.#world.clock, attempt === 1 ? 400 : 40);
      }
    };
    return this.#noted(this.#step("stream", work, { ...PATIENT, timeoutMs: 700 }));
  }

  /** Fails the run every other time, until `retry` is called. */
  async gamble(): Promise<void> {
    const work: Work = (token) => {
      if (randomInteger(this.#world.random, 2) === 0) throw new Error(token);
    };
    await this.#noted(this.#step("gamble", work, { attempts: 1 })).catch((cause) => {
      if (pul.isPulsingError(cause, "cancelled")) throw cause;
      throw new Error(`${LOST_GAMBLE}: ${cause.message}`, { cause });
    });
  }

  #step(
    name: string,
    work: Work = () => this.#pause(300),
    options: pul.StepOptions = PATIENT,
  ): Promise<string> {
    const count = (this.#counts.get(name) ?? 0) + 1;
    this.#counts.set(name, count);
    const [{ trace, random }, step, trail] = [this.#world, `${name}#${count}`, [...this.#trail]];
    return this.#run.step(name, async (context) => {
      const token = randomId(random).slice(-10);
      const { stepId, signal } = context;
      const { nodeId } = pul.context();
      const note = (kind: "ended" | "threw" | "aborted") =>
        trace.add({ kind, ...this.#ids, token });
      trace.add({ kind: "began", ...this.#ids, step, stepId, token, nodeId, trail });
      signal.addEventListener("abort", () => note("aborted"));
      try {
        await work(token, context);
      } catch (error) {
        note("threw");
        throw error;
      }
      note("ended");
      return `${step}=${token}`;
    }, options);
  }

  async #take(options: pul.WaitForOptions): Promise<string> {
    return `took ${await this.#run.waitFor(EVENT, options)}`;
  }

  async #noted(outcome: Promise<string>): Promise<void> {
    this.#trail.push(await outcome);
  }

  /** A third of the pauses takes no time at all. */
  #pause(maxMs: number): Promise<void> | undefined {
    const ms = randomInteger(this.#world.random, 1.5 * maxMs) - maxMs / 2;
    return ms > 0 ? sleep(this.#world.clock, ms) : undefined;
  }
}
