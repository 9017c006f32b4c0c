/**
 * What a node remembers of the storage of each class that it has hosted or called.
 *
 * The memory outlasts the hosts. New hosts ask for it at the actor `system/entity-storages`.
 *
 * @module
 */

import { ActorRef } from "../../actor/actor_ref.ts";
import { ClassBody } from "../../actor/cell/actor_body.ts";
import { methodsOf } from "../../actor/classes/methods.ts";
import { type NodeId, SYSTEM_ACTOR_PATH } from "../../address.ts";
import { startInBackground } from "../../service/run_outside_call.ts";
import { runtimeActor } from "../../system/services/runtime_actor_marks.ts";
import type { ServiceHost } from "../../system/services/service_host.ts";
import { claimIn, claimText, type StorageClaim } from "./storage_claim.ts";

/** The path of the actor. */
export const WITNESS_PATH = "system/entity-storages";

/** How long a member may take to answer. A new host waits for it. */
const ANSWER_MS = 1_000;

/** What a node knows about one class. */
export interface Testimony {
  readonly claim: StorageClaim | undefined;
  /** Set while the node hosts the class on that storage; empty if the storage names no machine. */
  readonly machine: string | undefined;
}

/** The memory of one node. Its actor starts when there is something to tell. */
export class StorageWitness {
  readonly #services: ServiceHost;
  readonly #classes = new Map<string, () => Testimony>();

  constructor(services: ServiceHost) {
    this.#services = services;
  }

  /** Answers for a class from now on. */
  add(name: string, testify: () => Testimony): void {
    if (this.#classes.set(name, testify).size > 1) return;
    const actor = runtimeActor(new WitnessActor(this.#classes));
    const spawn = async () =>
      await this.#services.node.spawn(() => new ClassBody(actor, methodsOf(WitnessActor), false), {
        path: WITNESS_PATH,
        className: "EntityStorages",
        mailboxCapacity: undefined,
        mailboxOverflow: "wait",
        supervision: undefined,
        isPublic: true,
      });
    const isMember = this.#services.nodeOptions !== undefined; // not a worker thread
    if (isMember) startInBackground(() => spawn().catch(() => {})); // the node is shutting down
  }

  /** Asks another member, whose actor gossip may not have told yet; `undefined` without an answer. */
  async ask(name: string, nodeId: NodeId, address: string): Promise<Testimony | undefined> {
    const core = { actorId: nodeId, nodeId, address, path: SYSTEM_ACTOR_PATH };
    const { target } = this.#services.refs.refTo({ ...core, className: "SystemActor" });
    const options = { timeoutMs: ANSWER_MS, signal: this.#services.draining };
    try {
      const found = await target.ask("find", [WITNESS_PATH], options);
      if (!(found instanceof ActorRef)) return undefined;
      const [claim, machine] = await found.target.ask("known", [name], options) as string[]; // below
      return { claim: claimIn(claim), machine };
    } catch {
      return undefined; // a running host asks again
    }
  }
}

class WitnessActor {
  readonly #classes: ReadonlyMap<string, () => Testimony>;

  constructor(classes: ReadonlyMap<string, () => Testimony>) {
    this.#classes = classes;
  }

  known(name: string): [claim: string, machine: string | undefined] {
    const { claim, machine } = this.#classes.get(name)?.() ?? {};
    return [claimText(claim), machine];
  }
}
