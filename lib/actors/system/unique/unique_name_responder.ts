/**
 * A member's side of `spawn` with `unique`, which allows one actor of a name in the whole cluster.
 *
 * The spawning node locks the name on every member, and asks each whether it has such an actor.
 * This file answers both requests; `unique_spawns.ts` sends them.
 *
 * @module
 */

import type { ActorRef } from "../../actor/actor_ref.ts";
import { type ActorId, type ActorPath, type NodeId, pathOfName } from "../../../base/address.ts";
import { untilAborted } from "../../../base/platform/when_aborted.ts";
import type { NodeCluster } from "../network.ts";
import type { LocalNode } from "../node/local_node.ts";
import { NameLocks } from "./name_locks.ts";

/**
 * Whether a public name is in use on a node.
 *
 * - `"taken"`: an actor has it.
 * - `"leaving"`: an actor has it, but the node shuts down. Only that node's own calls still get it.
 * - `"changing"`: its actor is starting or ending, so ask again.
 * - `"free"`: no actor has it. One of the members that the node knows may have one.
 *
 * @category Monitoring
 */
export type NameState =
  | { readonly kind: "taken" | "leaving"; readonly actor: ActorRef }
  | { readonly kind: "changing" }
  | {
    readonly kind: "free";
    readonly members: readonly { readonly nodeId: NodeId; readonly address: string | undefined }[];
  };

/** Called when a unique actor has started on this node. */
type OnSpawned = (path: ActorPath, actorId: ActorId) => void;

/** Answers `nameState` and `lockName` of a node's system actor. */
export class UniqueNameResponder {
  readonly #node: LocalNode;
  readonly #cluster: () => NodeCluster;
  readonly #onSpawned: OnSpawned;
  readonly #locks = new NameLocks();

  /** @param cluster Called at each use, because the cluster is made after the system actor. */
  constructor(node: LocalNode, cluster: () => NodeCluster, onSpawned: OnSpawned) {
    this.#node = node;
    this.#cluster = cluster;
    this.#onSpawned = onSpawned;
  }

  stateOf(name: string): NameState {
    const node = this.#node;
    const cell = node.cellAt(pathOfName(name));
    if (cell === undefined || !node.isPublic(cell)) {
      return { kind: "free", members: membersOf(this.#cluster()) };
    }
    const isServed = cell.state === "running" || cell.state === "restarting";
    if (!isServed || cell.lifecycle.draining !== undefined) return { kind: "changing" };
    return { kind: node.isDraining ? "leaving" : "taken", actor: cell.ref };
  }

  /**
   * Yields once when the caller has the lock, and holds it until the signal aborts.
   *
   * A request to spawn does not say that the actor is unique. An actor counts as unique if it
   * takes a locked name.
   */
  async *lock(name: string, signal: AbortSignal): AsyncGenerator<void> {
    const path = pathOfName(name);
    const unlock = await this.#locks.take(path, signal);
    const before = this.#node.cellAt(path);
    try {
      yield;
      await untilAborted(new Promise(() => {}), signal);
    } finally {
      unlock();
      const cell = this.#node.cellAt(path);
      const isNew = cell !== undefined && cell !== before && this.#node.isPublic(cell);
      if (isNew) this.#onSpawned(path, cell.actorId);
    }
  }
}

/** A member that a unique spawn asks whether it has an actor of the name. */
export type AskedNode = Extract<NameState, { kind: "free" }>["members"][number];

/** The members that are alive or suspect. */
export function membersOf(cluster: NodeCluster): readonly AskedNode[] {
  return cluster.reachable().map(({ nodeId }) => ({ nodeId, address: cluster.addressOf(nodeId) }));
}
