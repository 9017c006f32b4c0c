/**
 * The builders of systems, actors and restart policies: their options as chained methods. A builder
 * never changes; each method returns a new one. The options of systems and actors are checked only
 * by `build` and `spawn`.
 */

import type { InitOptions } from "./options/init_options.ts";
import type { Receiver } from "../actor/actor_interfaces.ts";
import type { ActorRef } from "../actor/actor_ref.ts";
import type { MailboxOverflow } from "../actor/dispatch.ts";
import type { SpawnOptions } from "../actor/spawn_options.ts";
import { checkIsOptions } from "../../base/options.ts";
import { resolveSupervision, type SupervisionOptions } from "../actor/supervision.ts";

/**
 * The function by which a {@link SpawnBuilder} starts its actor.
 *
 * @category Builders
 */
export type Spawn = (
  actor: Receiver | (() => Receiver),
  options: SpawnOptions,
) => Promise<ActorRef>;

/**
 * Collects options and starts a system; each method returns a new builder.
 *
 * @category Builders
 *
 * @example Start a system
 * ```ts
 * import * as pul from "@pulsing/core";
 * import assert from "node:assert/strict";
 *
 * await using system = await pul.ActorSystem.builder().addr("127.0.0.1:0").build();
 * assert.ok(system.addr);
 * ```
 */
export class SystemBuilder<System> {
  readonly #start: (options: InitOptions) => Promise<System>;
  readonly #options: InitOptions;

  /**
   * Programs call `ActorSystem.builder()` instead.
   *
   * @param start Starts the system.
   * @param options The options so far.
   */
  constructor(start: (options: InitOptions) => Promise<System>, options: InitOptions = {}) {
    this.#start = start;
    this.#options = options;
  }

  /** Sets the address to listen on, `host:port`. */
  addr(addr: string): SystemBuilder<System> {
    return this.with({ addr });
  }

  /** Sets the nodes to join the cluster through, `host:port` each. */
  seeds(seeds: readonly string[]): SystemBuilder<System> {
    return this.with({ seeds });
  }

  /**
   * Makes the node the head of its cluster, which tells all other nodes the members and names in
   * place of gossip; undoes {@link SystemBuilder.headAddr}.
   */
  headNode(): SystemBuilder<System> {
    const { headAddr: _, ...others } = this.#options;
    return new SystemBuilder(this.#start, { ...others, isHeadNode: true });
  }

  /**
   * Makes the node a follower of the head at `host:port`; undoes {@link SystemBuilder.headNode}.
   */
  headAddr(headAddr: string): SystemBuilder<System> {
    const { isHeadNode: _, ...others } = this.#options;
    return new SystemBuilder(this.#start, { ...others, headAddr });
  }

  /** Sets how many messages a mailbox holds. */
  mailboxCapacity(mailboxCapacity: number): SystemBuilder<System> {
    return this.with({ mailboxCapacity });
  }

  /** Sets any options of `actorSystem`. */
  with(options: InitOptions): SystemBuilder<System> {
    checkIsOptions("actorSystem", options);
    return new SystemBuilder(this.#start, { ...this.#options, ...options });
  }

  /** Starts the system; fails as `actorSystem` does. */
  build(): Promise<System> {
    return this.#start(this.#options);
  }
}

/**
 * Collects options and starts an actor; each method returns a new builder.
 *
 * @category Builders
 *
 * @example Start a named actor
 * ```ts
 * import * as pul from "@pulsing/core";
 * import assert from "node:assert/strict";
 *
 * await using system = await pul.actorSystem();
 * const echo = await system.spawning().name("echo").spawn({ receive: (one: unknown) => one });
 * assert.equal(echo.path, "actors/echo");
 * ```
 */
export class SpawnBuilder {
  readonly #spawn: Spawn;
  readonly #options: SpawnOptions;

  /**
   * Programs call `system.spawning()` instead.
   *
   * @param spawn Starts the actor.
   * @param options The options so far.
   */
  constructor(spawn: Spawn, options: SpawnOptions = {}) {
    this.#spawn = spawn;
    this.#options = options;
  }

  /** Sets the name under which the actor is found. */
  name(name: string): SpawnBuilder {
    return this.with({ name });
  }

  /** Sets the restart policy; `spawn` then needs a function that makes the actor. */
  supervision(spec: SupervisionSpec): SpawnBuilder {
    return this.with(spec.options);
  }

  /** Sets how many messages the mailbox holds. */
  mailboxCapacity(mailboxCapacity: number): SpawnBuilder {
    return this.with({ mailboxCapacity });
  }

  /** Sets what happens to messages when the mailbox is full. */
  mailboxOverflow(mailboxOverflow: MailboxOverflow): SpawnBuilder {
    return this.with({ mailboxOverflow });
  }

  /** Sets any options of `spawn`. */
  with(options: SpawnOptions): SpawnBuilder {
    checkIsOptions("spawn of a receiver", options);
    return new SpawnBuilder(this.#spawn, { ...this.#options, ...options });
  }

  /**
   * Starts the actor.
   *
   * @param actor An object with `receive`. To have the actor restarted after failures, pass a
   * function that makes the object.
   */
  spawn(actor: Receiver | (() => Receiver)): Promise<ActorRef> {
    return this.#spawn(actor, this.#options);
  }
}

/**
 * When and how often an actor is restarted; each method returns a new specification.
 *
 * @category Builders
 *
 * @example Restart at most five times a minute
 * ```ts
 * import { SupervisionSpec } from "@pulsing/core";
 * import assert from "node:assert/strict";
 *
 * const spec = SupervisionSpec.onFailure().maxRestarts(5).restartWindowMs(60_000);
 * assert.deepEqual(spec.options, {
 *   restartPolicy: "on-failure",
 *   maxRestarts: 5,
 *   restartWindowMs: 60_000,
 * });
 * ```
 */
export class SupervisionSpec {
  /** The specification as options of `spawn`. */
  readonly options: SupervisionOptions;

  /**
   * Begins with given options; the static methods begin with a policy.
   *
   * @param options Supervision options of `spawn`.
   * @throws {TypeError} The policy is unknown.
   * @throws {RangeError} A number is out of range.
   */
  constructor(options: SupervisionOptions) {
    resolveSupervision(options);
    this.options = Object.freeze({ ...options });
  }

  /** The actor is never restarted. */
  static never(): SupervisionSpec {
    return new SupervisionSpec({ restartPolicy: "never" });
  }

  /** The actor is restarted when it fails; see `maxRestarts` for when it is given up. */
  static onFailure(): SupervisionSpec {
    return new SupervisionSpec({ restartPolicy: "on-failure" });
  }

  /** The actor is restarted when it fails, and when it stops itself. */
  static always(): SupervisionSpec {
    return new SupervisionSpec({ restartPolicy: "always" });
  }

  /** Sets how many restarts are allowed after failures in a row. */
  maxRestarts(maxRestarts: number): SupervisionSpec {
    return this.#with({ maxRestarts });
  }

  /** Sets after how many milliseconds a restart no longer counts. */
  restartWindowMs(restartWindowMs: number): SupervisionSpec {
    return this.#with({ restartWindowMs });
  }

  /** Sets the shortest and the longest wait before a restart, in milliseconds. */
  backoffMs(minBackoffMs: number, maxBackoffMs: number): SupervisionSpec {
    return this.#with({ minBackoffMs, maxBackoffMs });
  }

  /** Sets which errors count as failures. */
  restartOn(restartOn: (error: unknown) => boolean): SupervisionSpec {
    return this.#with({ restartOn });
  }

  #with(options: SupervisionOptions): SupervisionSpec {
    return new SupervisionSpec({ ...this.options, ...options });
  }
}
