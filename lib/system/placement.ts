/**
 * The option `placement` of a new actor: in a worker, on a given node, or on the least loaded one.
 *
 * @module
 */

import { ActorRef } from "../actor/actor_ref.ts";
import type { CallOptions } from "../actor/calls/call_options.ts";
import type { Envelope } from "../actor/calls/envelope.ts";
import type { OnRefused } from "../actor/calls/refusal.ts";
import { beginWait, isAwaited, unawaited } from "../actor/calls/await_detection.ts";
import type { ActorClass } from "../actor/classes/proxy.ts";
import {
  checkNameConflict,
  definitionOf,
  type RemoteClassDefinition,
} from "../actor/classes/remote_class.ts";
import { currentEnvelope, runAcrossTurns } from "../actor/current_call.ts";
import { cellOptionsOf, checkPlacement } from "../actor/spawn_options.ts";
import type { NodeId } from "../address.ts";
import { isPulsingError, type PulsingError, PulsingRuntimeError } from "../errors.ts";
import { isActorGone } from "../failed_calls.ts";
import type { LocalNode } from "./node/local_node.ts";
import {
  countSpawn,
  estimateActors,
  isCounted,
  leastLoaded,
  type RecentSpawns,
} from "./node_load.ts";
import type { Resolver } from "./resolving/resolver.ts";
import type { AnyClassSpawnOptions } from "./spawning.ts";
import type { OtherThreads } from "./workers/other_threads.ts";
import type { SpawnRequest } from "./system_actor.ts";
import type { NodeCluster } from "./network.ts";

/** How many nodes an error message lists at most. */
const SHOWN_NODES = 8;

/** Spawns actors in workers and on other nodes. */
export class Placement {
  readonly #node: LocalNode;
  readonly #resolver: Resolver;
  readonly #cluster: NodeCluster;
  readonly #threads: OtherThreads;
  readonly #recentSpawns = new Map<NodeId, RecentSpawns>();

  constructor(node: LocalNode, resolver: Resolver, cluster: NodeCluster, threads: OtherThreads) {
    this.#node = node;
    this.#resolver = resolver;
    this.#cluster = cluster;
    this.#threads = threads;
  }

  /**
   * Spawns an actor where its option `placement` says.
   *
   * With `"remote"` the least loaded node gets it. If that node is gone before it has run anything,
   * or does not know the class, the next one is tried.
   *
   * @returns `undefined` if the caller is to spawn the actor on this node.
   * @throws {PulsingRuntimeError} Kind `"node-not-found"`: the given node is not a reachable
   * member. Kind `"node-lost"`, retryable: the node was lost during the spawn and may have run the
   * actor. Kind `"class-not-registered"`: none of the nodes that were asked knows the class.
   * @throws {TypeError} Another class is registered under the name of this one.
   */
  async spawn(cls: ActorClass, options: AnyClassSpawnOptions): Promise<ActorRef | undefined> {
    const { placement = "local", signal, timeoutMs } = options;
    if (placement === "local" || placement === this.#node.nodeId) return undefined;
    checkPlacement(placement);
    const definition = definitionOf(cls);
    if (placement === "worker") {
      const { module } = definition.options; // a missing one is reported by the call below
      if (module !== undefined) checkNameConflict(definition, module);
      return await this.#threads.spawnInWorker(definition, options);
    }
    checkNameConflict(definition);
    const request = requestOf(definition, options);
    const wait = {
      ...(signal !== undefined && { signal }),
      ...(timeoutMs !== undefined && { timeoutMs }),
    };
    if (placement === "remote") return await this.#spawnOnLeastLoaded(request, wait);
    const isReachable = this.#cluster.standing(placement) === "member";
    if (!isReachable) throw nodeNotFound(placement);
    return await this.#ask(placement, request, wait);
  }

  async #spawnOnLeastLoaded(
    request: SpawnRequest,
    { timeoutMs = Infinity, ...wait }: CallOptions,
  ): Promise<ActorRef | undefined> {
    const { clock, logger } = this.#node;
    const deadline = clock.now() + timeoutMs;
    const tried = new Set<NodeId>([this.#node.nodeId]);
    const withoutClass = new Map<NodeId, PulsingError>();
    for (let nodeId = this.#next(tried); nodeId !== undefined; nodeId = this.#next(tried)) {
      tried.add(nodeId);
      let refusal: unknown;
      const onRefused = (error: Error) => {
        refusal = error;
        return Promise.reject(error);
      };
      try {
        const left = { ...wait, timeoutMs: Math.max(0, deadline - clock.now()) };
        return await this.#ask(nodeId, request, left, onRefused);
      } catch (error) {
        if (clock.now() >= deadline) throw error;
        // The actor's start may fail with the same kind of error. Only a refusal proves that
        // nothing has run.
        if (error === refusal && isActorGone(error)) {
          logger.debug("a node that was chosen for an actor is gone", { nodeId, error });
        } else if (isUnknownClass(error, nodeId)) withoutClass.set(nodeId, error);
        else throw error;
      }
    }
    if (withoutClass.size > 0) throw unknownClass(request.className, withoutClass);
    logger.warn("no other node to spawn on: the actor is spawned here");
    return undefined;
  }

  /** The least loaded node that was not tried yet. */
  #next(tried: ReadonlySet<NodeId>): NodeId | undefined {
    const now = this.#node.clock.now();
    const candidates = this.#cluster.reachable()
      .filter(({ nodeId }) => !tried.has(nodeId) && !this.#cluster.isDraining(nodeId))
      .map(({ nodeId, status }) => ({
        nodeId,
        isAlive: status === "alive",
        actors: estimateActors(this.#cluster.actorsOf(nodeId), this.#recentSpawns.get(nodeId), now),
      }));
    return leastLoaded(candidates, this.#node.random)?.nodeId;
  }

  async #ask(
    nodeId: NodeId,
    request: SpawnRequest,
    wait: CallOptions,
    onRefused?: OnRefused,
  ): Promise<ActorRef> {
    this.#countSpawn(nodeId);
    const core = this.#resolver.targetOf(this.#resolver.systemActorOf(nodeId));
    const ask = () => core.ask("spawn", [request], wait, onRefused);
    const from = currentEnvelope();
    const ref = await (from === undefined ? ask() : this.#askDuring(from, ask));
    if (ref instanceof ActorRef) return ref;
    throw new PulsingRuntimeError(
      `Cannot spawn class "${request.className}": node ${nodeId} did not return an actor`,
      { kind: "spawn-failed", nodeId },
    );
  }

  /**
   * Sends the request on behalf of a handler, so that call cycles can be detected.
   *
   * The other node is told which actors wait for the spawn. Whether the handler awaits the spawn is
   * known only one turn later.
   */
  async #askDuring<R>(from: Envelope, ask: () => Promise<R>): Promise<R> {
    const begun = beginWait(from);
    await new Promise<void>((resolve) => this.#node.clock.defer(resolve));
    return await runAcrossTurns(isAwaited(begun) ? from : unawaited(from), ask);
  }

  /**
   * Counts a spawn, even if it fails. Otherwise a node that fails fast would attract all further
   * spawns.
   */
  #countSpawn(nodeId: NodeId): void {
    const now = this.#node.clock.now();
    for (const [other, recent] of this.#recentSpawns) {
      if (!isCounted(recent, this.#cluster.actorsOf(other), now)) this.#recentSpawns.delete(other);
    }
    const reported = this.#cluster.actorsOf(nodeId);
    this.#recentSpawns.set(
      nodeId,
      countSpawn(this.#recentSpawns.get(nodeId), reported, now),
    );
  }
}

/**
 * The request that asks another node to spawn an actor.
 *
 * @throws {TypeError} An option or the name is malformed, or an option cannot be sent.
 * @throws {RangeError} A number is out of range.
 */
function requestOf(
  definition: RemoteClassDefinition,
  options: AnyClassSpawnOptions,
): SpawnRequest {
  cellOptionsOf(options, definition);
  const { placement: _, signal: _signal, timeoutMs: _timeoutMs, restartOn, ...rest } = options;
  if (restartOn === undefined) return { className: definition.name, options: rest };
  throw new TypeError(
    'Cannot spawn actor on another node with "restartOn": a function does not travel, set it ' +
      "with remote()",
  );
}

/** Whether a node has run nothing because it does not know the class; the error names that node. */
function isUnknownClass(error: unknown, nodeId: NodeId): error is PulsingError {
  return isPulsingError(error, "class-not-registered") && error.nodeId === nodeId;
}

/** The error of the only node that was asked, or one error that lists all of them. */
function unknownClass(
  className: string,
  errors: ReadonlyMap<NodeId, PulsingError>,
): PulsingError {
  const [only, ...others] = errors.values();
  if (only !== undefined && others.length === 0) return only;
  const nodes = [...errors.keys()];
  const shown = nodes.slice(0, SHOWN_NODES).join(", ");
  const more = nodes.length > SHOWN_NODES ? ` and ${nodes.length - SHOWN_NODES} more` : "";
  return new PulsingRuntimeError(
    `Cannot spawn class "${className}" on another node: it is registered on none of ${shown}` +
      `${more}; import the module that calls remote() there too`,
    {
      kind: "class-not-registered",
      cause: new AggregateError(errors.values(), "no node knows the class"),
    },
  );
}

function nodeNotFound(nodeId: NodeId): PulsingRuntimeError {
  return new PulsingRuntimeError(
    `Cannot spawn on node "${nodeId}": it is not a reachable member of the cluster`,
    { kind: "node-not-found", retryable: true, nodeId },
  );
}
