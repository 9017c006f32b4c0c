/**
 * Notices when a unique actor of this node has a duplicate on another, as after a partition or a
 * long block. It warns, and lists the name in the node's reports. It ends neither actor, since only
 * the user knows whose state counts.
 *
 * Gossip alone would raise false alarms: while a name is handed over, it lists the old actor beside
 * the new one. So the other node is asked whether its actor runs.
 *
 * @module
 */

import {
  type ActorId,
  type ActorPath,
  type NodeId,
  SYSTEM_ACTOR_PATH,
} from "../../../base/address.ts";
import { sleep } from "../../../base/platform/clock.ts";
import { outsideCalls } from "../../actor/current_call.ts";
import type { NodeReport } from "../node_report.ts";
import type { ServiceHost } from "../services/service_host.ts";
import { SystemActor } from "../system_actor.ts";

/** The time between two checks of a name, while gossip lists it on another node too. */
const CHECK_MS = 2_000;

/** The most names that a report lists. */
const MAX_REPORTED = 100;

/** Watches the unique actors of one node. */
export class DuplicateWatch {
  readonly #host: ServiceHost;
  readonly #actors = new Map<ActorPath, ActorId>();
  /** The names that are being checked, each with the other nodes that have confirmed it. */
  readonly #checked = new Map<ActorPath, readonly NodeId[]>();

  constructor(host: ServiceHost) {
    this.#host = host;
    host.cluster.onChange((paths = [...this.#actors.keys()]) => {
      for (const path of paths) this.#notice(path);
    });
  }

  /** The unique actors of this node that run on others too. */
  get duplicates(): NonNullable<NodeReport["duplicates"]> {
    const all = [...this.#checked].map(([path, others]) => ({ path, others }));
    return all.filter(({ others }) => others.length > 0).slice(0, MAX_REPORTED);
  }

  /** Watches an actor of this node until it ends. */
  add(path: ActorPath, actorId: ActorId): void {
    this.#actors.set(path, actorId);
    this.#notice(path);
  }

  #notice(path: ActorPath): void {
    if (this.#rivals(path).length === 0 || this.#checked.has(path)) return;
    this.#checked.set(path, []);
    outsideCalls(() => this.#check(path)).catch(() => {}); // it fails only at the shutdown
  }

  async #check(path: ActorPath): Promise<void> {
    const { clock, draining, logger, nodeId } = this.#host;
    while (this.#rivals(path).length > 0) {
      await sleep(clock, CHECK_MS, draining);
      const known = this.#checked.get(path) ?? [];
      const rivals = this.#rivals(path);
      const runs = await Promise.all(
        rivals.map((one) => known.includes(one) || this.#runsOn(one, path)),
      );
      // The own actor ran before the question. If it still does, both have run at the same time.
      const found = await this.#runsOn(nodeId, path) ? rivals.filter((_, at) => runs[at]) : [];
      this.#checked.set(path, found);
      if (found.every((one) => known.includes(one))) continue;
      logger.warn("a unique actor runs on several nodes: stop all but one", {
        actor: path,
        nodeIds: [nodeId, ...found],
      });
    }
    this.#checked.delete(path);
  }

  /** The other nodes that have the name according to gossip. Forgets an actor that has ended. */
  #rivals(path: ActorPath): NodeId[] {
    const { node, cluster } = this.#host;
    if (node.cellAt(path)?.actorId !== this.#actors.get(path)) this.#actors.delete(path);
    const instances = this.#actors.has(path) ? cluster.names.instances(path) : [];
    return instances.map(({ nodeId }) => nodeId).filter((nodeId) => nodeId !== node.nodeId);
  }

  async #runsOn(nodeId: NodeId, path: ActorPath): Promise<boolean> {
    const { system, draining: signal } = this.#host;
    try {
      const core = (await system.resolve(SYSTEM_ACTOR_PATH, { nodeId })).asType(SystemActor);
      return (await core.$with({ signal }).nameState(path)).kind === "taken";
    } catch {
      return false; // the next check asks again
    }
  }
}
