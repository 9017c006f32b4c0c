/**
 * The nodes of one process. Processes of today and of the release run this same file.
 *
 * @module
 */

import assert from "node:assert/strict";
import type { ActorSystem, GossipOptions, InitOptions, NodeId } from "../../../mod.ts";
import { talk } from "./conversation.ts";
import { pul } from "./package.ts";
import { Peer } from "./peer.ts";

/** What differs between the nodes of a test; it can be written as JSON. */
export type NodeOptions = Pick<InitOptions, "seeds" | "headAddr" | "isHeadNode" | "passphrase">;

/** News is spread quickly, and nobody is dead because the machine is busy. */
const GOSSIP: GossipOptions = { preset: "wan", gossipIntervalMs: 50 };

/** Calls that are made at the same time, and how often after a node has left. */
const CALLS = [1, 2, 3, 4];
const ROUNDS_AFTER = 20;

/** Starts nodes, and lets them do something. */
export class Host implements AsyncDisposable {
  readonly #nodes = new Map<string, ActorSystem>();

  /** Starts a node, with a peer of its name and one of a name that all nodes have. */
  async start(name: string, options: NodeOptions): Promise<string> {
    const common = { addr: "127.0.0.1:0", gossip: GOSSIP, logger: pul.silentLogger };
    const system = await pul.actorSystem({ ...common, ...options });
    this.#nodes.set(name, system);
    await system.spawnClass(Peer, { name });
    await system.spawnClass(Peer, { name: "peer" });
    return `${system.addr}`;
  }
  /** One of its nodes. */
  at(name: string): ActorSystem {
    const system = this.#nodes.get(name);
    if (system === undefined) throw new RangeError(`Cannot find node "${name}": it is elsewhere`);
    return system;
  }
  nodeId(name: string): NodeId {
    return this.at(name).nodeId;
  }

  /** A node of this process does all that programs do with the peer of another one. */
  async talk(name: string, peer: string): Promise<void> {
    await talk(this.at(name), peer);
  }
  /** A node calls peers of all nodes in turn until one of them has left, and some time after. */
  async callAll(name: string, leaving: NodeId): Promise<void> {
    const system = this.at(name);
    const peers = system.resolving().policy(new pul.RoundRobinPolicy()).lazy("peer").asType(Peer);
    const isThere = () =>
      system.members().some(({ nodeId, status }) => nodeId === leaving && status === "alive");
    for (let after = 0; after < ROUNDS_AFTER; after += isThere() ? 0 : 1) {
      assert.deepEqual(await Promise.all(CALLS.map((n) => peers.echoLater(n))), CALLS);
    }
  }
  async leave(name: string): Promise<void> {
    await this.at(name).shutdown();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.#nodes.values()].map((system) => system.shutdown()));
  }
}
