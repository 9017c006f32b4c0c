/** Load on ledgers, with a record of every call. The same for simulated and real nodes. */

import * as pul from "../../../mod.ts";
import type { InspectedEntity } from "../../../lib/entity/protocol.ts";
import { type Clock, sleep } from "../../../lib/world/clock.ts";
import type { Draws } from "../../simulation/draws.ts";
import type { Call } from "./checker.ts";
import { type Ledger, WITNESS } from "./ledger.ts";

/** The deadline within which no call of a rolling restart may fail. */
const DEADLINE_MS = 10_000;

/** A key with so many open calls of a caller gets no more, so a slow machine is not overloaded. */
const MAX_OPEN = 4;

/**
 * The same for the witness, which all `forward` calls wait for. It takes one write at a time, so
 * without this bound writes of 150 ms make calls time out although no node restarts.
 */
const MAX_FORWARDS = 8;

const METHODS = ["append", "append", "read", "read", "refuse", "remind", "forward"] as const;

export class Callers {
  readonly calls: Call[] = [];
  readonly #draws: Draws;
  readonly #deadlineMs: number;
  readonly #keys: readonly string[];
  readonly #running = new Map<pul.ActorSystem, { isOver: boolean; ended: Promise<unknown> }>();
  /** The open `forward` calls of each caller. */
  readonly #forwards: Set<Call>[] = [];
  #position = 0;

  constructor(draws: Draws, keys: number, deadlineMs: number = DEADLINE_MS) {
    this.#deadlineMs = deadlineMs;
    this.#draws = draws;
    this.#keys = Array.from({ length: keys }, (_, index) => `k${index}`);
  }

  /** The calls that have failed although their method did not throw. */
  get failures(): readonly Call[] {
    return this.calls.filter(({ error }) => error && !pul.isPulsingError(error, "business"));
  }

  /** Sends bursts of calls from a system, without waiting for their answers. */
  start(system: pul.ActorSystem, clock: Clock, maxPauseMs: number): void {
    const [caller, draws] = [this.#running.size, this.#draws];
    const load = { isOver: false, ended: Promise.resolve() };
    this.#running.set(system, load);
    load.ended = (async () => {
      const open = new Map(this.#keys.map((key) => [key, new Set<Promise<unknown>>()]));
      while (!load.isOver) {
        const [key, calls] = draws.pick(open);
        for (let n = draws.int(1, 3); n > 0 && calls.size < MAX_OPEN; n--) {
          const call: Promise<unknown> = this.#call(system, caller, key).then(() =>
            calls.delete(call)
          );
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

  /** Reads the storage. No entity wakes, so this cannot make up for a timer that was missed. */
  async stored(system: pul.ActorSystem): Promise<Map<string, readonly string[]>> {
    const host = (await system.resolve("system/entities/Ledger")).asAny();
    return new Map(
      await Promise.all([...this.#keys, WITNESS].map(async (key) => {
        const found: InspectedEntity | undefined = await host.inspect(key);
        return [key, (found?.state as Ledger["state"] | undefined)?.entries ?? []] as const;
      })),
    );
  }

  async #call(system: pul.ActorSystem, caller: number, key: string): Promise<void> {
    const [id, drawn] = [`c${this.calls.length}`, this.#draws.pick(METHODS)];
    const forwards = this.#forwards[caller] ??= new Set();
    const method = drawn === "forward" && forwards.size >= MAX_FORWARDS ? "read" : drawn;
    const call: Call = { id, caller, key, method, began: this.#position++ };
    const ledger = pul.entity<typeof Ledger>("Ledger").at(key, { system });
    this.calls.push(call);
    if (method === "forward") forwards.add(call);
    try {
      call.answer = await ledger.$with({ timeoutMs: this.#deadlineMs })[method](id);
    } catch (error) {
      call.error = error;
    }
    forwards.delete(call);
    call.ended = this.#position++;
  }
}
