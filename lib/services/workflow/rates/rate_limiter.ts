/**
 * The entity that enforces one rate limit for workflow steps. It grants permits to start an attempt
 * while its sliding window has room, and puts the other steps into a queue, the stored `line`. When
 * there is room again, it reserves that room for the first steps in the line and _calls_ them: it
 * notifies their runs, so that the steps ask again. Nodes reach it through their `RateClient`, and
 * `rate_messages.ts` shows the whole exchange.
 *
 * The window and the line are stored, and each method works on the stored state. A step that is
 * cancelled is not removed from the line. When it reaches the front, its run declines the call, and
 * the room goes to the next step.
 *
 * @module
 */

import type { StoredMap } from "../../entity/stored_collections.ts";
import {
  attachBackgroundWork,
  type BackgroundWork,
  type EntityInstance,
} from "../../entity/workflow_support.ts";
import type { RateLimitFigures } from "../../../actors/system/services/service_host.ts";
import { Outbox } from "../messages/outbox.ts";
import { callInBatch } from "../messages/run_calls.ts";
import { callLimit, RateClients } from "./rate_client.ts";
import {
  CALL_MS,
  type CallAnswer,
  type RateAnswer,
  type RateAsk,
  type RateBatch,
  type StepCall,
  type Waiter,
} from "./rate_messages.ts";
import { type RateRule, RateWindow, type StoredWindow } from "./rate_window.ts";

/** The fixed name of the stored timer and its method. It is set while steps wait. */
const TIMER = "wake";
/** The longest time between two checks of the line. A deploy may have raised the limit. */
const CHECK_MS = 60_000;
/** The most steps that have been called, and have not asked yet. */
const MAX_RESERVATIONS = 256;
/**
 * A reservation lasts as long as the limit's window (`perMs`), within these bounds. The step needs
 * that time if its run first has to wait for a slot under the option `concurrency`.
 */
const RESERVED_MS = { least: 2_000, most: 60_000 };

/** Room in the window that is reserved for a called step, until a wall time. */
interface Reservation {
  readonly waiter: Waiter;
  readonly place: number;
  until: number;
}

/** The `state` of a rate limiter's entity. The names of its fields are stored, and so are fixed. */
export interface RateState extends StoredWindow {
  /** The reservations: the steps that have been called, and have not asked for their permit yet. */
  turns: Reservation[];
  /** The length of the line. */
  waiting: number;
  /** The highest place in the line that a step has got. Lower places are served first. */
  lastPlace: number;
  /** The workflow of the step that has joined the line last. */
  lastWorkflow?: string;
}

/** The stored fields of a rate limiter. The keys of `line` sort in the order of the places. */
interface RateFields {
  readonly state: RateState;
  readonly line: StoredMap<Waiter>;
}

/** Serves one limit, from `onStart` of its entity until `onStop`. */
export class RateLimiter implements BackgroundWork {
  readonly #entity: EntityInstance;
  readonly #fields: RateFields;
  readonly #rule: RateRule;
  /** Sends each call of a step after its write, and repeats it until it is delivered. */
  readonly #outbox: Outbox;
  readonly #reporting: Disposable;
  /** The metrics as of the last update. The list is empty while no step waits. */
  #figures: RateLimitFigures[] = [];
  /**
   * Whether this instance has called the steps with a reservation again. The previous instance may
   * have died before it notified their runs.
   */
  #hasCalledAgain = false;
  #isStopped = false;

  constructor(fields: RateFields, rule: RateRule) {
    this.#entity = attachBackgroundWork(this);
    this.#fields = fields;
    this.#rule = rule;
    this.#outbox = new Outbox(this.#entity, () => {});
    const { services } = this.#entity;
    const client = services.service(RateClients).of(rule.name);
    // In a shutdown, keep serving until this node's running attempts have reported their usage.
    this.#entity.beforeHostEnds(client.untilReported);
    this.#reporting = services.addFigures(() => ({ rateLimits: this.#figures }));
  }

  /** The entity stays in memory while steps wait, so that its node can report their number. */
  get isBusy(): boolean {
    return !this.#isStopped && (this.#figures.length > 0 || !this.#outbox.isEmpty);
  }

  /** Applies the reports of a node, and answers its requests. */
  async exchange(batch: RateBatch): Promise<RateAnswer[]> {
    const answers: RateAnswer[] = [];
    await this.#update(async (window) => {
      window.apply(batch);
      for (const ask of batch.asks) answers.push(await this.#answer(ask, window));
    });
    return answers;
  }

  /** Cancels the reservation of a step, so that the next step gets the room. */
  dismiss(place: number): Promise<void> {
    return this.#update(() => this.#endReservation(place));
  }

  /** Handles the stored timer. */
  wake(): Promise<void> {
    return this.#update(() => {});
  }

  /** Is called when the entity moves to another node, or its node shuts down. */
  finish(): undefined {
    this.stop();
  }

  stop(): void {
    this.#isStopped = true;
    this.#outbox.stop();
    this.#reporting[Symbol.dispose]();
  }

  /**
   * Applies a change in the entity's current transaction, and reserves any room for the next steps
   * in the line. Their runs are notified after the write.
   */
  async #update(change: (window: RateWindow) => unknown): Promise<void> {
    const { state } = this.#fields;
    const now = this.#entity.services.clock.wallTime();
    const window = new RateWindow(this.#rule, state, now);
    try {
      if (!this.#hasCalledAgain) state.turns.forEach((reservation) => this.#call(reservation));
      state.turns = state.turns.filter(({ until }) => until > now);
      // The clock may have been set back.
      for (const turn of state.turns) turn.until = Math.min(turn.until, now + this.#reservedMs);
      await change(window);
      await this.#callNext(window);
      Object.assign(state, window.stored);
      this.#entity.setTimer(TIMER, this.#nextWake(window));
    } catch (error) {
      this.#outbox.dropUnstored();
      throw error;
    }
    this.#outbox.flush();
    this.#hasCalledAgain = true;
    this.#figures = state.waiting > 0 ? [this.#figuresAt(now)] : [];
  }

  /**
   * Grants a permit if the window has room beyond what the steps ahead of this one need. Otherwise
   * it puts the step into the line, at its old place if it has one.
   */
  async #answer(ask: RateAsk, window: RateWindow): Promise<RateAnswer> {
    const { state, line } = this.#fields;
    const isReserved = ask.place !== undefined && this.#endReservation(ask.place);
    const ahead = isReserved || ask.isCalled ? 0 : state.waiting + state.turns.length;
    if (window.room > ahead) return window.grant();
    const place = ask.place ?? this.#newPlace(window.now);
    const isInLine = ask.place !== undefined && await line.has(keyOf(place));
    if (!isInLine) {
      line.set(keyOf(place), ask.waiter);
      state.waiting++;
      state.lastWorkflow = ask.waiter.run.workflow;
    }
    return { kind: "wait", place, isLate: ask.isCalled && !isReserved };
  }

  /**
   * Returns a place at the end of the line. Places grow with the wall time, so the places that
   * steps have recorded stay in order even if a limiter without durable storage loses its state.
   */
  #newPlace(now: number): number {
    const { state } = this.#fields;
    state.lastPlace = Math.max(state.lastPlace + 1, Math.floor(now) * 1_000);
    return state.lastPlace;
  }

  /** Removes the reservation of the step at a place, and returns whether it had one. */
  #endReservation(place: number): boolean {
    const { turns } = this.#fields.state;
    const index = turns.findIndex((reservation) => reservation.place === place);
    if (index >= 0) turns.splice(index, 1);
    return index >= 0;
  }

  /** Calls as many steps from the front of the line as the window has room for. */
  async #callNext({ room, now }: RateWindow): Promise<void> {
    const { state, line } = this.#fields;
    const limit = Math.min(state.waiting, Math.min(room, MAX_RESERVATIONS) - state.turns.length);
    if (limit <= 0) return;
    const until = now + this.#reservedMs;
    for (const [key, waiter] of await Array.fromAsync(line.entries({ limit }))) {
      const reservation = { waiter, place: Number(key), until };
      line.delete(key);
      state.waiting--;
      state.turns.push(reservation);
      this.#call(reservation);
    }
  }

  /** Notifies a run that its step may ask now. Cancels the reservation if the run declines. */
  #call({ waiter: { run, step }, place }: Reservation): void {
    const { services } = this.#entity;
    const { name } = this.#rule;
    const argument: StepCall = { step, rateLimit: name, place };
    const to = { ...run, id: typeof run.id === "string" ? run.id : [...run.id] };
    const lastTryAt = services.clock.wallTime() + CALL_MS;
    this.#outbox.put(`${place}`, async () => {
      if (services.clock.wallTime() > lastTryAt) return "delivered";
      const answer = await callInBatch<CallAnswer>(services, { to, method: "callSteps", argument });
      if (answer === "gone") {
        await callLimit(services, name, { method: "dismiss", argument: place });
      }
      return answer === "later" ? "later" : "delivered";
    });
  }

  get #reservedMs(): number {
    return Math.min(Math.max(this.#rule.perMs, RESERVED_MS.least), RESERVED_MS.most);
  }

  #nextWake({ now, nextChangeAt }: RateWindow): number {
    const { waiting, turns } = this.#fields.state;
    const expiry = Math.min(...turns.map(({ until }) => until));
    return waiting === 0 ? expiry : Math.min(expiry, nextChangeAt, now + CHECK_MS);
  }

  #figuresAt(now: number): RateLimitFigures {
    const { waiting, heldUntil, lastWorkflow = "" } = this.#fields.state;
    const { tokens, ...rule } = this.#rule;
    const optional = {
      ...(tokens < Infinity && { tokens }),
      ...(heldUntil > now && { heldUntil }),
    };
    return { ...rule, ...optional, waiting, workflow: lastWorkflow };
  }
}

function keyOf(place: number): string {
  return `${place}`.padStart(16, "0");
}
