/** The user's object behind an entity: its methods, timers and hooks, each run as a turn. */

import type { ActorHooks } from "../../actor/actor_interfaces.ts";
import type { Envelope } from "../../actor/calls/envelope.ts";
import { LocalAsk } from "../../actor/calls/local_ask.ts";
import { type ActorBody, ClassBody } from "../../actor/cell/actor_body.ts";
import { LIST_METHODS, type Method, methodsOf } from "../../actor/classes/methods.ts";
import type { CellContext } from "../../actor/context.ts";
import { currentEnvelope } from "../../actor/current_call.ts";
import type { TerminationReason } from "../../actor/termination_notice.ts";
import { isStream } from "../../actor/reply_stream.ts";
import {
  asError,
  isPulsingError,
  PulsingBusinessError,
  PulsingRuntimeError,
} from "../../errors.ts";
import { afterFailure, afterRun, earliest, type StoredTimer } from "../timer_schedule.ts";
import type { EntityCell } from "./entity_cell.ts";
import { Transactions, type TurnEnd } from "./transactions.ts";
import type { WorkingState } from "./working_state.ts";
import { PROBE } from "../protocol.ts";

/** Asks an entity to run its earliest timer, if that is due. */
export class TimerCall extends LocalAsk {
  /** Set when the call is about to run. */
  timer: StoredTimer | undefined = undefined;

  constructor() {
    super("$timer", []);
  }
}

const TIMER: Method = { name: "$timer", body: () => {}, form: "async" };
const NOTHING: Method = { name: PROBE, body: () => {}, form: "plain" };
const HOOK_END: TurnEnd = { succeeded: () => {} };

/** One instance of the user's class. */
export class EntityBody implements ActorBody, TurnEnd {
  readonly hooks: ActorHooks;
  readonly state: WorkingState;
  readonly transactions: Transactions;
  readonly #cell: EntityCell;
  readonly #instance: ActorHooks & { onIdle?(): unknown };
  readonly #methods: ClassBody;
  /** The message that keeps the next one waiting until it is answered. */
  #exclusive: Envelope | undefined = undefined;

  constructor(cell: EntityCell, instance: object, state: WorkingState) {
    this.#cell = cell;
    this.#instance = instance;
    this.#methods = new ClassBody(instance, methodsOf(cell.home.definition.cls), true);
    this.state = state;
    this.transactions = new Transactions(state, cell.writer);
    this.hooks = {
      onStart: (_id, context) => this.#start(context),
      onStop: (reason) => this.#stop(reason),
      onTerminated: async (notice) => {
        this.#exclusive = currentEnvelope();
        await this.#hook(this.#instance.onTerminated, notice);
      },
    };
  }

  get shown(): object {
    return this.#instance;
  }

  /** True only during a call, so open streams hold nothing up. */
  get isSequential(): boolean {
    return this.#exclusive !== undefined && !this.#exclusive.isDone;
  }

  lookup(envelope: Envelope): Method {
    if (envelope instanceof TimerCall) return this.#prepareTimer(envelope);
    if (envelope.method === PROBE) return NOTHING;
    const method = this.#methods.lookup(envelope);
    if (method.name === LIST_METHODS) return { ...method, body: this.#methodNames.bind(this) };
    if (method.name !== "onIdle") return method;
    throw new PulsingRuntimeError(
      'Cannot call method "onIdle": it is a hook, which only the runtime calls',
      { kind: "method-not-found", method: "onIdle" },
    );
  }

  run(method: Method, envelope: Envelope): unknown {
    if (method.form === "stream") {
      this.state.addStream(envelope);
      return this.#methods.run(method, envelope);
    }
    this.#exclusive = envelope;
    if (envelope instanceof TimerCall) return this.#runTimer(envelope);
    const result = this.transactions.run(envelope, () => this.#methods.run(method, envelope), this);
    if (!(result instanceof Promise)) return this.#opened(result, envelope);
    return result.then((value) => this.#opened(value, envelope));
  }

  unwrap(_envelope: Envelope, result: object): unknown {
    return result;
  }

  /** Copies a result for a caller in this thread, who must not get a part of the state. */
  succeeded(result: unknown, envelope: Envelope): unknown {
    if (typeof result !== "object" || !(envelope instanceof LocalAsk)) return result;
    const { node, refs } = this.#cell.home.services;
    return node.clone === undefined ? refs.copy(result) : result;
  }

  /** The same for the details of a refusal. */
  detach(error: unknown): void {
    if (!(error instanceof PulsingBusinessError) || typeof error.details !== "object") return;
    try {
      Reflect.set(error, "details", this.#cell.home.services.refs.copy(error.details));
    } catch { /* the error matters more than details that cannot be copied */ }
  }

  #methodNames(): string[] {
    return this.#methods.methodNames().filter((name) => name !== "onIdle");
  }

  /** A method that returns a stream has ended, although its message is not done. */
  #opened(result: unknown, envelope: Envelope): unknown {
    if (typeof result !== "object" || result === null || !isStream(result)) return result;
    this.state.addStream(envelope);
    this.#exclusive = undefined;
    this.#cell.wake();
    return result;
  }

  /** Fills in method and arguments, so that interceptors see a timer as they see a call. */
  #prepareTimer(call: TimerCall): Method {
    const timer = earliest(this.state.timers);
    if (timer === undefined || timer.dueAt > this.#cell.node.clock.wallTime()) return TIMER;
    call.timer = timer;
    call.method = timer.method;
    call.payload = this.#cell.home.codec.decode(timer.args);
    return TIMER;
  }

  /** The timer ends in the same write that stores what its run has changed. */
  #runTimer(call: TimerCall): unknown {
    const [{ timer }, { state }] = [call, this];
    if (timer === undefined) return undefined;
    const { home: { services: { clock, logger } }, label: actor } = this.#cell;
    return this.transactions.run(call, () => this.#methods.run(this.#methods.lookup(call), call), {
      succeeded: () => void (state.timers = afterRun(state.timers, timer, clock.wallTime())),
      failed: (error) => {
        const fields = { actor, timer: timer.name, failures: timer.failures + 1, error };
        logger.warn("a timer failed and will run again", fields);
        state.timers = afterFailure(state.timers, timer, clock.wallTime());
      },
    });
  }

  async #start(context: CellContext): Promise<void> {
    const { state } = this;
    const { version } = this.#cell.home.definition;
    if (state.stored.version < version) {
      // Not a turn: a message that `migrate` sends must not store the old shape as the new version.
      const migrated = await this.#migrate(state.stored.version);
      if (migrated === undefined && state.value !== undefined) {
        throw new TypeError(`Cannot migrate ${this.#cell.label}: "migrate" must return the state`);
      }
      await this.#hook(() => state.value = migrated);
    }
    await this.#hook(this.#instance.onStart, context.id, context);
  }

  async #migrate(from: number): Promise<unknown> {
    const { label, home: { definition: { migrate } } } = this.#cell;
    try {
      return await migrate?.(this.state.value, from);
    } catch (cause) {
      if (isPulsingError(cause)) throw cause;
      throw new PulsingRuntimeError(
        `Cannot migrate ${label} from version ${from}: "migrate" fails with "${
          asError(cause).message
        }"`,
        { kind: "not-decodable", actor: label, cause },
      );
    }
  }

  async #stop(reason: TerminationReason): Promise<void> {
    const { writer, isIdling } = this.#cell;
    // A call that was given up has left its changes half done.
    if (this.transactions.running !== undefined) writer.close();
    try {
      if (isIdling) await this.#hook(this.#instance.onIdle);
    } finally {
      await this.#hook(this.#instance.onStop, reason);
    }
  }

  #hook<A extends unknown[]>(hook: ((...args: A) => unknown) | undefined, ...args: A): unknown {
    if (typeof hook !== "function") return undefined;
    const { writer, runner } = this.#cell;
    const body = () => hook.apply(this.#instance, args);
    if (!writer.isOpen) return body(); // it can still release what the instance holds
    return this.transactions.run(currentEnvelope() ?? runner.hookEnvelope, body, HOOK_END);
  }
}
