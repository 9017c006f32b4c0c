/**
 * An actor that answers questions of other nodes about all queues of its node.
 *
 * A handle learns the definition of a queue from bucket 0. If that bucket was lost with its node,
 * its next owner asks the nodes that have the other buckets.
 *
 * Other nodes call the methods, also nodes of other versions: do not rename them.
 *
 * @module
 */

import type { NodeId } from "../../address.ts";
import { isPulsingError } from "../../errors.ts";
import type { LeaseHolder } from "../../contracts/lease_keeper.ts";
import { sleep } from "../../world/clock.ts";
import type { ActorSystem } from "../../system/actor_system.ts";
import { context } from "../../system/global.ts";
import {
  actorOn,
  findOn,
  type KeyedActor,
  otherOwners,
  possibleOwners,
} from "../../service/key_owners.ts";
import { remote, type RemoteClass } from "../../system/remote.ts";
import { runtimeActor } from "../../system/services/runtime_actor_marks.ts";
import { resourcesOf } from "../../system/services/system_internals.ts";
import { isComplete, type QueueDefinition, withMissing } from "../definition.ts";
import { bucketsOf } from "./node_buckets.ts";
import { askUnlessSuspect } from "./peer_retries.ts";

/** Answers for all buckets of one node. */
class Node {
  /** Returns what the buckets of this node know of a queue; empty if it has none. */
  definitionOf(queue: string): QueueDefinition {
    return bucketsOf(context().system).definitionOf(queue);
  }

  /**
   * Called by a node that leaves, on the next owner of one of its buckets.
   *
   * @param leaving The caller, and other nodes that it knows to be leaving. All others still count
   * them as owners.
   * @returns Whether this node can take over buckets: not if it leaves as well.
   */
  succeed(leaving: readonly NodeId[]): boolean {
    const { system } = context();
    const buckets = bucketsOf(system);
    if (buckets.isLeaving(system.nodeId)) return false;
    for (const nodeId of leaving) buckets.markLeaving(nodeId);
    return true;
  }

  /** The queues that have an open bucket on this node. */
  queues(): string[] {
    return bucketsOf(context().system).queues;
  }

  /** Renews all leases of a holder whose thread may be blocked, and returns their buckets. */
  keepLeases(queue: string, holder: string): number[] {
    return bucketsOf(context().system).keepLeases(queue, holder);
  }

  /** Keeps the leases of a holder in a worker thread of this node, until the call is cancelled. */
  async keepLeasesOf(holder: LeaseHolder): Promise<void> {
    const { system, signal } = context();
    const { clock, ended } = resourcesOf(system);
    const either = AbortSignal.any([signal, ended]);
    while (!either.aborted) {
      keepAtOwners(system, holder);
      await sleep(clock, holder.leaseMs / 3, either).catch(() => {}); // the holder has ended
    }
  }
}

/** The class under which all nodes know {@link Node}. */
const QueueNode: RemoteClass<typeof Node> = remote(runtimeActor(Node), {
  name: "pulsing-queue-node",
});
const NODE: KeyedActor<typeof QueueNode> = {
  key: "",
  name: "queue/node",
  cls: QueueNode,
  args: [],
};

const starting = new WeakMap<ActorSystem, Promise<unknown>>();

/** Starts the actor of this node if it does not run yet. Tries again after a failure. */
export async function startQueueNode(system: ActorSystem): Promise<void> {
  const started = starting.get(system) ?? actorOn(system, system.nodeId, NODE);
  starting.set(system, started);
  try {
    await started;
  } catch (error) {
    starting.delete(system);
    throw error;
  }
}

/**
 * Tells the next owner of a bucket that this node leaves.
 *
 * @returns Whether that node can take the bucket over.
 */
export async function announceLeaving(system: ActorSystem, nodeId: NodeId): Promise<boolean> {
  return await (await actorOn(system, nodeId, NODE)).succeed(bucketsOf(system).leaving);
}

/**
 * Asks all nodes what they know of a queue, until its definition is complete.
 *
 * @returns Empty if no bucket of the queue is open.
 */
export async function findDefinition(system: ActorSystem, queue: string): Promise<QueueDefinition> {
  let known = bucketsOf(system).definitionOf(queue);
  for (const others of otherOwners(system)) {
    if (isComplete(known)) break;
    const answers = await Promise.all(others.map((nodeId) => definitionOn(system, nodeId, queue)));
    known = answers.reduce(withMissing, known);
  }
  return known;
}

/** The names of the queues that have an open bucket on any node, sorted. */
export async function listQueues(system: ActorSystem): Promise<string[]> {
  const lists = await Promise.all(
    possibleOwners(system).map(async (nodeId) => {
      const ask = async () => await (await findOn(system, nodeId, NODE.name, QueueNode))?.queues();
      return await askUnlessSuspect(system, nodeId, ask).catch((error) => {
        if (!isPulsingError(error, "method-not-found")) throw error; // older nodes cannot list theirs
      }) ?? [];
    }),
  );
  return [...new Set(lists.flat())].sort();
}

/** Makes the node of a worker thread keep the leases of a holder, until the signal aborts. */
export async function keepFromNode(
  system: ActorSystem,
  holder: LeaseHolder,
  signal: AbortSignal,
): Promise<void> {
  const node = await actorOn(system, system.nodeId, NODE);
  node.$with({ signal }).keepLeasesOf(holder).catch(() => {}); // it ends by being cancelled
}

/** Asks the owners of a queue's buckets to renew the leases of a holder. Waits for none of them. */
export function keepAtOwners(
  system: ActorSystem,
  holder: LeaseHolder,
  onKept?: (bucketId: number) => void,
): void {
  const { id, queue, numBuckets: length, leaseMs: timeoutMs } = holder;
  const owners = Array.from(
    { length },
    (_, bucketId) => bucketsOf(system).ownerOf({ queue, bucketId }),
  );
  const keep = async (nodeId: NodeId) => {
    const node = await findOn(system, nodeId, NODE.name, QueueNode);
    const kept = await node?.$with({ timeoutMs }).keepLeases(queue, id) ?? [];
    for (const bucketId of kept) onKept?.(bucketId);
  };
  for (const nodeId of new Set(owners)) {
    keep(nodeId).catch((error) =>
      resourcesOf(system, "queue").logger.debug("leases were not kept", { queue, nodeId, error })
    );
  }
}

async function definitionOn(
  system: ActorSystem,
  nodeId: NodeId,
  queue: string,
): Promise<QueueDefinition> {
  try {
    const ask = async () => {
      return await (await findOn(system, nodeId, NODE.name, QueueNode))?.definitionOf(queue);
    };
    return await askUnlessSuspect(system, nodeId, ask) ?? {};
  } catch (error) {
    resourcesOf(system, "queue").logger.debug("a node does not say what a queue is", {
      queue,
      nodeId,
      error,
    });
    return {};
  }
}
