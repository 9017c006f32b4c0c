/**
 * One actor pool from its start to its end. It owns the `Roster`, which keeps the members running,
 * and the `CallQueue`, which assigns calls to them. All proxies of the pool share it.
 *
 * @module
 */

import type { ActorRef } from "../actor/actor_ref.ts";
import type { CallOptions } from "../actor/calls/call_options.ts";
import { LIST_METHODS } from "../actor/classes/methods.ts";
import { type AnyProxy, standInProxy, typedProxy } from "../actor/classes/proxy.ts";
import { outsideCalls } from "../actor/current_call.ts";
import type { EndMode } from "../actor/stop_options.ts";
import { isPulsingError, PulsingRuntimeError } from "../../base/errors.ts";
import { isActorGone } from "../../base/failed_calls.ts";
import { isPython } from "../system/placement/placed_class.ts";
import type { Placement, PlacementParts } from "../system/placement/placement.ts";
import { asOneWait, untilAborted } from "../system/services/waiting.ts";
import type { PoolSettings } from "./pool_settings.ts";
import { Roster } from "./roster.ts";
import { CallQueue, type PoolMember } from "./call_queue.ts";

/** The members of a pool and the calls that wait for them. */
export class RunningPool {
  readonly parts: PlacementParts;
  readonly settings: PoolSettings;
  /** The name of the pool in error messages. */
  readonly label: string;
  readonly queue: CallQueue;
  readonly roster: Roster;
  /** The error of new calls and items, from the moment that the pool is told to end. */
  refusal: Error | undefined = undefined;
  readonly #systemEnded: AbortSignal;
  #drained: Promise<void> | undefined = undefined;
  readonly #onSystemEnded = (): void => {
    void this.#close("stop", this.#systemEnded.reason);
  };

  /** @param systemEnded Aborts when the system shuts down, which ends the pool. */
  constructor(placement: Placement, settings: PoolSettings, systemEnded: AbortSignal) {
    this.parts = placement.parts;
    this.settings = settings;
    this.label = `pool ${settings.id} of ${settings.className}`;
    this.queue = new CallQueue(settings.callsPerMember);
    this.roster = new Roster(placement, settings, this.queue);
    this.#systemEnded = systemEnded;
  }

  /** Resolves when all members run. If it fails, those that have started are ended. */
  async open(signal: AbortSignal | undefined): Promise<void> {
    signal?.throwIfAborted();
    this.#systemEnded.throwIfAborted();
    this.#systemEnded.addEventListener("abort", this.#onSystemEnded);
    const opened = this.roster.open();
    try {
      await (signal === undefined ? opened : untilAborted(opened, signal));
    } catch (error) {
      await this.end("stop");
      throw error;
    }
  }

  /** Ends the members. A kill also cuts short a stop that has begun. */
  async end(mode: EndMode): Promise<void> {
    const error = new PulsingRuntimeError(`Cannot use "${this.label}": it is stopped`, {
      kind: "actor-stopped",
      actor: this.label,
    });
    this.refusal ??= error;
    if (mode === "drain") {
      this.#drained ??= this.queue.whenIdle();
      await this.#drained;
    }
    await this.#close(mode === "kill" ? "kill" : "stop", error);
  }

  /**
   * Gives back a member whose call has failed without its answer, as after a timeout.
   *
   * The member may still compute, or be lost. So it stays taken until it has answered a probe,
   * which waits in its mailbox like any call.
   */
  releaseWhenFree(member: PoolMember): void {
    const onRefused = (error: Error) => {
      if (isActorGone(error)) this.roster.lose(member, error);
      return Promise.resolve();
    };
    const ask = () => member.ref.target.ask(LIST_METHODS, [], { timeoutMs: Infinity }, onRefused);
    const release = () => this.queue.release(member);
    outsideCalls(ask).then(release, release);
  }

  /** Makes a proxy of the pool's class. */
  proxyOf(ref: ActorRef, options: CallOptions | undefined): AnyProxy {
    const { cls } = this.settings;
    if (isPython(cls)) return standInProxy(ref, options);
    return typedProxy(ref, cls.cls, cls.methods, options) as AnyProxy; // it has the class's methods
  }

  /** Begins something that the user waits for. In a simulation, time passes meanwhile. */
  perform<R>(operation: string, begin: () => R): R {
    return asOneWait(this.parts.node.clock, () => `${this.label}.${operation}`, begin);
  }

  #close(mode: "stop" | "kill", error: Error): Promise<void> {
    this.#systemEnded.removeEventListener("abort", this.#onSystemEnded);
    this.refusal ??= error;
    this.queue.close(error);
    return this.roster.close(mode, error);
  }
}

/** Whether a call has failed with what its method has thrown, so that its member is free again. */
export function isMethodsAnswer(error: unknown): boolean {
  return isPulsingError(error, "actor-error") || isPulsingError(error, "business");
}
