/** The instances of one model, as a router sees them. */

import type { ActorRef } from "../actor/actor_ref.ts";
import type { ActorId, ActorPath } from "../address.ts";
import { HttpError } from "../http/http_error.ts";
import type { ActorSystem } from "../system/actor_system.ts";
import type { ResolveBuilder } from "../system/builders/resolve_builder.ts";
import type { InFlightCall, InFlightCalls } from "../system/resolving/in_flight_calls.ts";
import { hostOf } from "../system/services/service_host.ts";
import { Balancer } from "./balancer.ts";
import type { ChatMessage } from "./model.ts";
import type { BalancingOptions, OpenaiLimits } from "./options.ts";

/** What a request needs an instance for. */
export interface Demand {
  readonly system: ActorSystem;
  /** The instances that have failed it. */
  readonly tried: ReadonlySet<ActorId>;
  readonly messages: readonly ChatMessage[] | undefined;
  readonly signal: AbortSignal;
}

/** A place at an instance. It counts as load until `call.end()`. */
export interface Slot {
  readonly instance: ActorRef;
  readonly call: InFlightCall;
}

/** The names that the instances of a model have now. */
export type PathsOf = (system: ActorSystem) => readonly ActorPath[];

/** Hands out places at the instances of a model. */
export class ModelInstances {
  readonly name: string;
  readonly limits: OpenaiLimits;
  readonly #pathsOf: PathsOf;
  readonly #open: InFlightCalls;
  readonly #balancer: Balancer;
  #waiting = 0;

  /** @param open Shared by the models of an app, since one actor can serve several of them. */
  constructor(
    name: string,
    options: Required<BalancingOptions> & { readonly pathsOf: PathsOf },
    limits: OpenaiLimits,
    open: InFlightCalls,
  ) {
    this.name = name;
    this.limits = limits;
    this.#pathsOf = options.pathsOf;
    this.#open = open;
    this.#balancer = new Balancer(options, open);
  }

  /**
   * Takes a place at an instance that was not tried. Instances on suspect nodes come last.
   *
   * @returns `undefined` if there is no such instance.
   * @throws {HttpError} 429: they are all full.
   */
  async take({ system, tried, messages }: Demand): Promise<Slot | undefined> {
    const paths = this.#pathsOf(system);
    const list = async (resolving: ResolveBuilder) =>
      (await Promise.all(paths.map((path) => resolving.list(path)))).flat();
    const [all, alive] = await Promise.all([
      list(system.resolving()),
      list(system.resolving().filterAlive(true)),
    ]);
    if (all.every(({ actorId }) => tried.has(actorId))) return undefined;
    const preferred = new Set(alive.map(({ actorId }) => actorId)).difference(tried);
    const instance = this.#balancer.choose(all, (id) => preferred.has(id), messages) ??
      this.#balancer.choose(all, (id) => !tried.has(id), messages);
    // Counted in the same turn as the choice, or a burst would go to one instance.
    if (instance !== undefined) return { instance, call: this.#open.begin(instance.actorId) };
    const message = `Cannot serve model "${this.name}": all its instances are busy, each has ` +
      'as many open requests as "maxRequestsPerInstance" allows';
    throw new HttpError(429, "limit-exceeded", message, { code: "rate_limit_exceeded" });
  }

  /** Waits for a new instance within the limits, and then does the same as `take`. */
  async takeLater(demand: Demand): Promise<Slot | undefined> {
    const { clock, cluster, draining } = hostOf(demand.system);
    if (draining.aborted || this.#waiting >= this.limits.maxWaitingRequests) return undefined;
    const endAt = clock.now() + this.limits.instanceWaitMs;
    this.#waiting++;
    try {
      while (true) {
        const { revision } = cluster;
        const slot = await this.take(demand);
        const leftMs = endAt - clock.now();
        if (slot !== undefined || leftMs <= 0 || draining.aborted) return slot;
        if (cluster.revision === revision) await cluster.until(() => true, leftMs, demand.signal);
      }
    } finally {
      this.#waiting--;
    }
  }
}
