/**
 * How many actors each node has, as far as gossip has told.
 *
 * A node announces its load only when it has changed by a quarter. So a cluster without changes
 * sends nothing, and a growing one a few updates for each doubling.
 *
 * @module
 */

import { isIdText, type NodeId } from "../../address.ts";
import { isCount, isObject } from "../../options.ts";

/** The load that a node has announced. */
export interface Load {
  readonly nodeId: NodeId;
  /** Number of the announcement, from 1; the highest one counts. */
  readonly seq: number;
  /** Number of actors on the node. */
  readonly actors: number;
}

/** A load is announced when it has changed by this part of the last one, and by 4 at least. */
const ANNOUNCED_CHANGE = 0.25;

/** The loads that one node knows, its own included. */
export class Loads {
  readonly #self: NodeId;
  readonly #loads = new Map<NodeId, Load>();

  constructor(self: NodeId) {
    this.#self = self;
  }

  get(nodeId: NodeId): Load | undefined {
    return this.#loads.get(nodeId);
  }

  /**
   * Updates the load of this node.
   *
   * @returns The load to announce; `undefined` if the change is too small.
   */
  updateOwn(actors: number): Load | undefined {
    const last = this.#loads.get(this.#self);
    const before = last?.actors ?? 0;
    if (Math.abs(actors - before) < Math.max(4, before * ANNOUNCED_CHANGE)) return undefined;
    const load = { nodeId: this.#self, seq: (last?.seq ?? 0) + 1, actors };
    this.#loads.set(this.#self, load);
    return load;
  }

  /** Merges the load of another node; returns whether it was new. */
  merge(load: Load): boolean {
    if (load.nodeId === this.#self) return false;
    const known = this.#loads.get(load.nodeId);
    if (known !== undefined && known.seq >= load.seq) return false;
    this.#loads.set(load.nodeId, load);
    return true;
  }

  /** Removes the load of a node that is gone. */
  forget(nodeId: NodeId): void {
    if (nodeId !== this.#self) this.#loads.delete(nodeId);
  }
}

/** Reads a load from another node; `undefined` if it is malformed. */
export function readLoad(value: unknown): Load | undefined {
  if (!isObject(value)) return undefined;
  const { nodeId, seq, actors } = value;
  if (!isIdText(nodeId) || !isCount(seq) || seq < 1 || !isCount(actors)) return undefined;
  return { nodeId, seq, actors };
}
