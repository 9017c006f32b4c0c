/** What `context()` has in an entity. */

import { currentEnvelope } from "../../actor/current_call.ts";
import type {
  EntityKey,
  EntityScope,
  ScheduledCalls,
  ScheduleOptions,
} from "../../actor/entity_context.ts";
import { PulsingRuntimeError } from "../../errors.ts";
import { firstRun, withTimer } from "../timer_schedule.ts";
import type { EntityCell } from "./entity_cell.ts";
import { Gate } from "./gate.ts";
import type { WorkingState } from "./working_state.ts";
import { ActorRef } from "../../actor/actor_ref.ts";
import { EntityTarget } from "../entity_target.ts";

/** The key, the timers and the gate of one instance. */
export class InstanceContext implements EntityScope {
  readonly gate: Gate;
  readonly #cell: EntityCell;

  constructor(cell: EntityCell) {
    this.#cell = cell;
    this.gate = new Gate(cell.writer, cell.home.services, () => this.#ownState?.commit());
  }

  get self(): ActorRef {
    const { home: { router, definition }, key } = this.#cell;
    return new ActorRef(new EntityTarget(definition.name, key, () => router));
  }

  get key(): EntityKey {
    return JSON.parse(this.#cell.key);
  }

  schedule<T>(name: string, when: ScheduleOptions): ScheduledCalls<T> {
    if (typeof name !== "string") throw new TypeError("Cannot set the timer: expected a name");
    const { home: { definition, codec }, node: { clock } } = this.#cell;
    const dueAt = firstRun(when, clock.wallTime());
    const set = (method: string, args: unknown[]) => {
      const state = this.#stateFor("schedule");
      if ((definition.methods.get(method)?.form ?? "stream") === "stream") {
        throw new TypeError(`Cannot schedule "${method}": expected a public method, no generator`);
      }
      const timer = { name, method, args: codec.encode(args), dueAt, everyMs: when.everyMs };
      state.timers = withTimer(state.timers, { ...timer, failures: 0 });
      return Promise.resolve();
    };
    const get = (_: object, method: string | symbol) => {
      if (typeof method === "symbol") return undefined;
      if (method !== "then") return (...args: unknown[]) => set(method, args);
      throw new TypeError(`Cannot set timer "${name}": call a method, as in schedule(…).close()`);
    };
    return new Proxy({}, { get }) as ScheduledCalls<T>; // `get` answers every name
  }

  unschedule(name: string): boolean {
    const state = this.#stateFor("unschedule");
    const { length } = state.timers;
    state.timers = state.timers.filter((timer) => timer.name !== name);
    return state.timers.length < length;
  }

  async save(): Promise<void> {
    const { writer } = this.#cell;
    await (this.#stateFor("save").commit() ? writer.after(() => {}) : writer.confirm());
  }

  /** The state, if the running code belongs to the turn that may change it. */
  get #ownState(): WorkingState | undefined {
    const { body } = this.#cell;
    const running = body?.transactions.running;
    if (running === undefined || running !== currentEnvelope()) return undefined;
    if (running.isAbandoned) throw running.reason;
    return body?.state;
  }

  #stateFor(method: string): WorkingState {
    const state = this.#ownState;
    if (state !== undefined) return state;
    throw new PulsingRuntimeError(
      `Cannot call ${method}() here: only a running method or hook can, not a constructor or a stream`,
      { kind: "unsupported", actor: this.#cell.label },
    );
  }
}
