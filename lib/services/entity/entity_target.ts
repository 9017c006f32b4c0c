/**
 * The target behind a reference to an entity, where each call to the entity begins. It adds the
 * entity's key to the call, and passes it to the router of the class, which finds the key's node.
 */

import type { ActorOperations, ActorTarget } from "../../actors/actor/actor_ref.ts";
import { GatedTarget } from "../../actors/actor/dispatch.ts";
import type { CallOptions } from "../../actors/actor/calls/call_options.ts";
import type { OnRefused } from "../../actors/actor/calls/refusal.ts";
import { PulsingRuntimeError } from "../../base/errors.ts";
import { ENTITY_ID } from "../../actors/node/ref_table.ts";
import type { ServiceHost } from "../../actors/node/services/service_host.ts";
import { labelOf } from "./errors.ts";
import { HOST_PREFIX } from "./key.ts";

/** A call to one entity of a class. */
export interface EntityCall {
  /** The key, as `keyText` makes it. */
  readonly key: string;
  readonly method: string | undefined;
  readonly payload: unknown;
  readonly options: CallOptions | undefined;
  readonly onRefused: OnRefused | undefined;
  /** Whether it is a tell, which travels as an ask. */
  readonly isTell?: boolean | undefined;
  /**
   * Whether it is a tell whose sender does not wait, so that no limit may refuse it. A node has at
   * most `limits.mailboxCapacity` of these for each class.
   */
  readonly isAccepted?: boolean | undefined;
}

/**
 * Sends the calls of one system to the entities of one class. Its methods may throw synchronously.
 */
export interface CallRouter {
  readonly services: ServiceHost;
  ask(call: EntityCall): Promise<unknown>;
  tell(call: EntityCall): Promise<void>;
}

/**
 * What a reference to an entity points to: a key, wherever its actor is.
 *
 * `GatedTarget` supplies `ask` and `tell`. They call `askNow` and `tellNow` at once, or, if the
 * sender is an entity, when its changes are stored.
 */
export class EntityTarget extends GatedTarget implements ActorTarget {
  /** An entity has no fixed actor or node, so both ids are a constant that marks it. */
  readonly actorId: string = ENTITY_ID;
  readonly nodeId: string = ENTITY_ID;
  readonly address: undefined = undefined;
  readonly path: string;
  readonly className: string;
  readonly entityKey: string;
  /** Unique, since a key begins with `"` or `[`, which no name contains. */
  readonly identity: string;
  readonly #router: () => CallRouter;
  /** The system of the last tell. After its shutdown, it can no longer be looked up. */
  #teller: ServiceHost | undefined = undefined;

  /**
   * @param router Looked up for each call, so that a proxy can be made before its system starts.
   */
  constructor(name: string, key: string, router: () => CallRouter) {
    super();
    this.path = HOST_PREFIX + name;
    this.className = name;
    this.entityKey = key;
    this.identity = name + key;
    this.#router = router;
  }

  /** Sends an ask. If the sender is an entity, its gate has let the message through already. */
  askNow(
    ...[method, payload, options, onRefused]: Parameters<ActorOperations["ask"]>
  ): Promise<unknown> {
    try {
      return this.#router().ask({ key: this.entityKey, method, payload, options, onRefused });
    } catch (error) {
      return Promise.reject(error);
    }
  }

  tellNow(method: string | undefined, payload: unknown, options?: CallOptions): Promise<void> {
    const call = { key: this.entityKey, method, payload, options, onRefused: undefined };
    try {
      const router = this.#router();
      this.#teller = router.services;
      return router.tell(call);
    } catch (error) {
      return Promise.reject(error);
    }
  }

  /** Called for a tell that has failed through no fault of its sender. */
  logLostTell(method: string | undefined, error: unknown): void {
    (this.#teller ?? this.#router().services).node.lostTells.add({
      actor: labelOf(this.className, this.entityKey),
      method,
      error,
    });
  }

  watch(): never {
    throw new PulsingRuntimeError("Cannot watch an entity: it never ends", { kind: "unsupported" });
  }

  unwatch(): void {}
}
