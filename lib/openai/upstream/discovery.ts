/**
 * Lets the OpenAI router discover the models of external servers, such as vLLM, that nodes offer to
 * the cluster with `serveUpstream`.
 *
 * An _offer_ is a named actor whose metadata has the id of its model (`offer_format.ts`).
 * `catalog.ts` asks this file for the models.
 *
 * @module
 */

import type { ActorSystem, NamedActor } from "../../actors/system/actor_system.ts";
import type { ModelSource, RoutedModel, Routing } from "../routed_model.ts";
import { offersIn } from "./offer_format.ts";

/** Models that are remembered without an offer. Requests for them get 503 instead of 404. */
const MAX_ABSENT_MODELS = 1_024;

/** Reads the offers from the names of the cluster, so it needs no task and no message. */
export class Discovery {
  readonly #system: ActorSystem;
  readonly #routing: Routing;
  /** In the order in which they were last seen. */
  readonly #models = new Map<string, RoutedModel>();
  #actors: readonly NamedActor[] | undefined;
  #offers: ReadonlyMap<string, readonly ModelSource[]> = new Map();

  constructor(system: ActorSystem, routing: Routing) {
    this.#system = system;
    this.#routing = routing;
  }

  /** A model that is offered, or was offered at an earlier request. */
  find(id: string): RoutedModel | undefined {
    this.#update();
    return this.#models.get(id);
  }

  /** The models that are offered now, sorted by id. */
  offered(): readonly RoutedModel[] {
    return [...this.#update().keys()].sort().flatMap((id) => this.#models.get(id) ?? []);
  }

  #update(): ReadonlyMap<string, readonly ModelSource[]> {
    const actors = this.#system.allNamedActors(); // the same array until something changes
    if (actors === this.#actors) return this.#offers;
    this.#actors = actors;
    this.#offers = offersIn(actors);
    for (const id of this.#offers.keys()) {
      const model = this.#models.get(id) ??
        { ...this.#routing, name: id, sources: () => this.#update().get(id) ?? [] };
      this.#models.delete(id);
      this.#models.set(id, model);
    }
    const excess = this.#models.size - this.#offers.size - MAX_ABSENT_MODELS;
    for (const id of this.#models.keys().take(Math.max(0, excess))) this.#models.delete(id);
    return this.#offers;
  }
}
