/**
 * The hosts of one class, as one node sees them in the registry of names.
 *
 * @module
 */

import type { ActorTarget } from "../actor/actor_ref.ts";
import type { Metadata } from "../actor/metadata.ts";
import type { ServiceHost } from "../system/services/service_host.ts";
import { HOST_PREFIX } from "./entity.ts";
import { eligible, hashOf, type Host, ownerAmong } from "./placement.ts";

/** A host, and the way to it. */
export interface KnownHost extends Host {
  readonly target: ActorTarget;
}

/** Knows the owner of each key. */
export class KnownHosts {
  readonly name: string;
  readonly path: string;
  /** Why this node cannot open the storage, for callers that find no host. */
  failure: Error | undefined = undefined;
  readonly #services: ServiceHost;
  #own: KnownHost | undefined = undefined;
  #isLeaving = false;
  #revision = -1;
  #others: readonly KnownHost[] = [];
  #current: readonly KnownHost[] = [];

  constructor(services: ServiceHost, name: string) {
    this.#services = services;
    this.name = name;
    this.path = HOST_PREFIX + name;
  }

  /** The hosts that own keys. It is the same array until they change. */
  get current(): readonly KnownHost[] {
    this.#refresh();
    return this.#current;
  }

  /** The hosts of other nodes, including those that get no keys. */
  get others(): readonly KnownHost[] {
    this.#refresh();
    return this.#others;
  }

  /** The owner of a key; `undefined` if no node hosts the class. */
  of(key: string): KnownHost | undefined {
    return ownerAmong(this.current, key);
  }

  isOwn(key: string): boolean {
    return this.#own !== undefined && this.of(key) === this.#own;
  }

  /** Adds the host of this node. */
  enter(target: ActorTarget, metadata: Metadata): void {
    this.#own = knownHost(target, metadata);
    this.#isLeaving = false;
    this.#revision = -1;
  }

  /** From now on this node owns keys only while no other node can. */
  leave(): void {
    this.#isLeaving = true;
    this.#revision = -1;
  }

  /** From now on this node owns no keys. */
  exit(): void {
    this.#own = undefined;
    this.#revision = -1;
  }

  #refresh(): void {
    const { cluster, refs, node } = this.#services;
    if (cluster.revision === this.#revision) return;
    this.#revision = cluster.revision;
    // The own host is not taken from the registry, where a draining node has no names.
    const others = this.#others = cluster.names.instances(this.path)
      .filter(({ actorId }) => node.cellWithId(actorId) === undefined)
      .map((one) => knownHost(refs.refTo({ ...one, className: this.name }).target, one.metadata));
    const own = this.#isLeaving && others.length > 0 ? undefined : this.#own;
    const next = eligible(own === undefined ? others : [own, ...others]);
    if (idsOf(next) !== idsOf(this.#current)) this.#current = next;
  }
}

function knownHost(target: ActorTarget, { backend, storage, version, since }: Metadata): KnownHost {
  const { nodeId } = target;
  return {
    nodeId,
    target,
    seed: hashOf(nodeId),
    version: Number(version) || 0,
    storage: `${backend} ${storage}`,
    since: Number(since) || 0,
  };
}

function idsOf(hosts: readonly KnownHost[]): string {
  return hosts.map(({ target }) => `${target.actorId}@${target.address}`).join();
}
