/**
 * Keeps a node with a second, empty or copied storage from serving a class.
 *
 * @module
 */

import type { Metadata } from "../../actor/metadata.ts";
import type { NodeId } from "../../address.ts";
import { PulsingRuntimeError } from "../../errors.ts";
import type { ServiceHost } from "../../system/services/service_host.ts";
import type { EntityDefinition } from "../entity_types.ts";
import { hashOf } from "./placement.ts";
import type { EntityStorage } from "../storage/entity_storage.ts";
import {
  claimIn,
  claimText,
  isLasting,
  isSameStorage,
  type StorageClaim,
  storageName,
  strongest,
} from "./storage_claim.ts";
import { StorageWitness, WITNESS_PATH } from "./storage_witness.ts";

/** What a host announces about storages. */
export interface Claimant {
  readonly nodeId: NodeId;
  /** For its own storage. */
  readonly claim: StorageClaim;
  /** The claim that it knew to be the strongest when it began. */
  readonly heard: StorageClaim | undefined;
}

/** The hosts that a node sees. */
interface Hosts {
  readonly name: string;
  readonly services: ServiceHost;
  readonly others: readonly Claimant[];
  /** Makes it call {@link KnownStorage.select} again. */
  reconsider(): void;
}

/** The storage of one class, as one node knows it. */
export class KnownStorage {
  readonly #hosts: Hosts;
  /** The strongest lasting claim that this node has heard. */
  #known: StorageClaim | undefined = undefined;
  #own: StorageClaim | undefined = undefined;
  #machine = "";
  /** Whether the own host has the right storage; `undefined` without one. */
  #isRight: boolean | undefined = undefined;
  #hasServed = false;
  /** The hosts with another storage. */
  #strangers: readonly Claimant[] = [];
  #asked = new Set<NodeId>();

  constructor(hosts: Hosts) {
    this.#hosts = hosts;
  }

  /** What the own host announces. */
  get metadata(): Metadata {
    return { claim: claimText(this.#own), heard: claimText(this.#known) };
  }

  /** Why the own host gets no keys, if its storage is the reason. */
  get ownRefusal(): PulsingRuntimeError | undefined {
    return this.#isRight === false ? this.refusal : undefined;
  }

  /** Why the hosts with another storage get no keys; `undefined` if there are none. */
  get refusal(): PulsingRuntimeError | undefined {
    const [known, [stranger]] = [this.#known, this.#strangers];
    if (known === undefined || stranger === undefined) return undefined;
    const what = stranger.claim.storage === known.storage ? "a copy of" : "another storage than";
    return new PulsingRuntimeError(
      `Cannot reach the entities of "${this.#hosts.name}": node ${stranger.nodeId} has ${what} the ` +
        `one that this cluster has used, start a node on that one or set "adoptStorage"`,
      { kind: "storage-failed", retryable: true, nodeId: stranger.nodeId },
    );
  }

  /** The hosts that have the right storage. */
  select<H extends Claimant>(hosts: readonly H[]): H[] {
    const best = this.#strongestWith(hosts);
    this.#learn(best);
    const isRight = ({ claim }: Claimant) => best !== undefined && isSameStorage(claim, best);
    const own = hosts.find(({ nodeId }) => nodeId === this.#hosts.services.nodeId);
    this.#isRight = own && isRight(own);
    this.#hasServed ||= this.#isRight === true;
    this.#strangers = hosts.filter((host) => !isRight(host));
    return hosts.filter(isRight);
  }

  /**
   * Asks all members what they know, and makes the claim of the own host.
   *
   * A node that has served the class and declares it again with another storage adopts that one.
   *
   * @throws {PulsingRuntimeError} It is to adopt its storage, but hosts of the known one still run.
   */
  async prepare(
    { backend, adoptStorage }: EntityDefinition,
    storage: EntityStorage,
  ): Promise<void> {
    const { services: { clock, cluster }, name } = this.#hosts;
    const { disk = "", machine = "" } = storage.place ?? {};
    const members = cluster.reachable();
    const serving = await this.#ask(members);
    const { others } = this.#hosts;
    const best = this.#strongestWith(others);
    const isClone = machine !== "" && serving.some((host) => ![machine, ""].includes(host.machine));
    const own = {
      storage: storageName(typeof backend === "string" ? backend : "custom", storage.id ?? ""),
      disk: isClone ? `${disk} on ${hashOf(machine)}` : disk, // a snapshot of a disk keeps even the inodes
      generation: 0,
      since: Math.max(clock.wallTime(), (best?.since ?? 0) + 1),
    };
    this.#machine = machine;
    this.#own = own;
    if (best === undefined) return;
    if (isSameStorage(own, best)) this.#own = { ...best, disk: own.disk };
    else if ((adoptStorage || this.#hasServed) && (isLasting(best) || best.generation > 0)) {
      const host = serving[0] ?? others.find(({ claim }) => isSameStorage(claim, best));
      if (host !== undefined) throw stillInUse(name, host.nodeId);
      this.#own = { ...own, generation: best.generation + 1 };
    }
  }

  /** Asks the members that have not answered yet, such as those of a cluster that was joined late. */
  async askNewcomers(): Promise<void> {
    const { cluster } = this.#hosts.services;
    const witnesses = new Set(cluster.names.instances(WITNESS_PATH).map(({ nodeId }) => nodeId));
    this.#asked = this.#asked.intersection(witnesses);
    const unasked = witnesses.difference(this.#asked);
    await this.#ask(cluster.reachable().filter(({ nodeId }) => unasked.has(nodeId)));
  }

  /** Returns those that host the class at this moment, which gossip may not have told yet. */
  async #ask(
    members: readonly { nodeId: NodeId; addr: string }[],
  ): Promise<{ nodeId: NodeId; machine: string }[]> {
    const { services, name } = this.#hosts;
    const others = members.filter(({ nodeId, addr }) => nodeId !== services.nodeId && addr !== "");
    const serving = await Promise.all(others.map(async ({ nodeId, addr }) => {
      const answer = await services.service(StorageWitness).ask(name, nodeId, addr);
      if (answer?.claim === undefined) return [];
      this.#asked.add(nodeId);
      this.#learn(strongest([this.#known, answer.claim]));
      this.#hosts.reconsider();
      return answer.machine === undefined ? [] : [{ nodeId, machine: answer.machine }];
    }));
    return serving.flat();
  }

  #strongestWith(hosts: readonly Claimant[]): StorageClaim | undefined {
    return strongest([this.#known, ...hosts.flatMap(({ claim, heard }) => [claim, heard])]);
  }

  #learn(claim: StorageClaim | undefined): void {
    if (claim === undefined || !isLasting(claim)) return;
    const isFirst = this.#known === undefined;
    this.#known = claim;
    if (!isFirst) return;
    const { services, name } = this.#hosts;
    services.cluster.onChange(() => this.#hosts.others); // hears of an adoption without any call
    const testify = () => ({
      claim: this.#known,
      machine: this.#isRight ? this.#machine : undefined,
    });
    services.service(StorageWitness).add(name, testify);
  }
}

/** The claims in the metadata of a host. One before 0.2.0 has only `storage` and `since`. */
export function claimsIn(metadata: Metadata): Omit<Claimant, "nodeId"> {
  const storage = storageName(`${metadata["backend"]}`, `${metadata["storage"]}`);
  const since = Number(metadata["since"]) || 0;
  const claim = claimIn(metadata["claim"]) ?? { storage, disk: "", generation: 0, since };
  return { claim, heard: claimIn(metadata["heard"]) };
}

function stillInUse(name: string, nodeId: NodeId): PulsingRuntimeError {
  return new PulsingRuntimeError(
    `Cannot adopt the storage of "${name}": node ${nodeId} still serves another one, stop it first`,
    { kind: "storage-in-use", retryable: true, nodeId },
  );
}
