/**
 * Keeps a new owner from waking a key while the former owner still works on it.
 *
 * After each change of the owners, a host asks all others until they see the same owners and have let
 * go of what is not theirs. This only avoids failed calls: the storage keeps the single writer. So a
 * host that does not answer is passed over, unless the records are in its memory. Such a host also says
 * who it is when it asks, so that the others neither leave nor go ahead before they know it.
 *
 * @module
 */

import { ActorRef, type ActorTarget } from "../../actor/actor_ref.ts";
import { type NodeId, SYSTEM_ACTOR_PATH } from "../../address.ts";
import { isPulsingError } from "../../errors.ts";
import type { ServiceHost } from "../../system/services/service_host.ts";
import { startInBackground } from "../../service/run_outside_call.ts";
import { sleep } from "../../world/clock.ts";
import type { KnownHost, KnownHosts } from "../ownership/known_hosts.ts";
import { ownerAmong } from "../ownership/placement.ts";
import type { HandoverStatus } from "../protocol.ts";
import { Backoff } from "../../world/backoff.ts";

/** How long another host may take to answer. */
const ANSWER_MS = 3_000;
/** How long it may see other owners. */
const DISAGREEMENT_MS = 5_000;
/** How long after its last question a host that gossip has not brought yet is waited for. */
const NEWCOMER_MS = 1_000;
const [FIRST_PAUSE_MS, LAST_PAUSE_MS] = [10, 250];

/** The keys that another host may still have. */
type Kept = ReadonlySet<string> | "any";

/** The side of the host that takes keys over. */
export class Handover {
  readonly #services: ServiceHost;
  readonly #owners: KnownHosts;
  readonly #isInMemory: boolean;
  /** All hosts that were seen and may still run. A draining one is no longer in the registry. */
  readonly #peers = new Map<NodeId, ActorTarget>();
  readonly #unsettled = new Map<NodeId, Kept>();
  /** When each host has last asked that is not in the registry. */
  readonly #newcomers = new Map<NodeId, number>();
  /** All owners since the last complete handover. A key that is ours among them has never left. */
  #recent: readonly KnownHost[] | undefined = undefined;
  #round = new AbortController();
  #progress = Promise.withResolvers<void>();
  #phase: "searching" | "open" | "closed" = "searching";

  constructor(services: ServiceHost, owners: KnownHosts, records: "shared" | "in-memory") {
    this.#services = services;
    this.#owners = owners;
    this.#isInMemory = records === "in-memory";
  }

  /**
   * Asks every member whether it hosts the class, since gossip may not have told that yet.
   *
   * The own host exists already. Of two that start together, at least one therefore finds the other.
   */
  async open(): Promise<void> {
    const { cluster, refs, node } = this.#services;
    const options = { timeoutMs: ANSWER_MS, signal: this.#round.signal };
    await Promise.allSettled(
      cluster.reachable().map(async ({ nodeId, addr: address }) => {
        if (nodeId === node.nodeId || address === "") return;
        const core = { actorId: nodeId, nodeId, address, path: SYSTEM_ACTOR_PATH };
        const { target } = refs.refTo({ ...core, className: "SystemActor" });
        const found = await target.ask("find", [this.#owners.path], options);
        if (found instanceof ActorRef) this.#peers.set(nodeId, found.target);
      }),
    );
    if (this.#phase === "searching") this.#phase = "open";
    this.restart();
  }

  /** Begins anew, after a change of the owners. */
  restart(): void {
    const { current, others } = this.#owners;
    for (const { nodeId, target } of others) {
      this.#peers.set(nodeId, target);
      this.#newcomers.delete(nodeId);
    }
    if (this.#phase !== "open") return this.#report();
    this.#round.abort();
    const { signal } = this.#round = new AbortController();
    this.#recent = current.some(({ nodeId }) => nodeId === this.#services.nodeId) && this.#recent
      ? [...new Map([...this.#recent, ...current].map((host) => [host.nodeId, host])).values()]
      : undefined;
    this.#unsettled.clear();
    for (const peer of this.#peers.values()) {
      this.#unsettled.set(peer.nodeId, "any");
      startInBackground(() => this.#follow(peer, signal));
    }
    this.#report();
  }

  /** Another host with records in memory has asked. It may know this one before this one knows it. */
  onAsked(nodeId: NodeId): void {
    const isKnown = this.#peers.has(nodeId) ||
      this.#owners.others.some((host) => host.nodeId === nodeId);
    if (this.#isInMemory && !isKnown) this.#newcomers.set(nodeId, this.#services.clock.now());
  }

  /** Whether a host has asked that gossip has not brought yet. */
  get hasNewcomers(): boolean {
    const { clock, cluster } = this.#services;
    for (const [nodeId, askedAt] of this.#newcomers) {
      const isGone = cluster.standing(nodeId) === "gone";
      if (isGone || askedAt < clock.now() - NEWCOMER_MS) this.#newcomers.delete(nodeId);
    }
    return this.#newcomers.size > 0;
  }

  /** Waits for gossip, since a newcomer may have records, or be the only one who can take them. */
  async untilIntroduced(): Promise<void> {
    const { clock, limits } = this.#services;
    const until = clock.now() + Math.min(2 * NEWCOMER_MS, limits.shutdownTimeoutMs / 4);
    while (this.#phase !== "closed" && this.hasNewcomers && clock.now() < until) {
      await sleep(clock, FIRST_PAUSE_MS);
    }
  }

  /** Whether all other hosts have let go of the keys of this one. */
  get isSettled(): boolean {
    return this.#phase === "open" && this.#unsettled.size === 0;
  }

  /** Whether no other host that answers can have a key awake. */
  isFree(key: string): boolean {
    if (this.#phase !== "open") return false;
    if (this.#unsettled.size === 0) return true;
    if (ownerAmong(this.#recent ?? [], key)?.nodeId === this.#services.nodeId) return true;
    return this.#unsettled.values().every((kept) => kept !== "any" && !kept.has(key));
  }

  /** The host that has said that it still works on a key. */
  keeperOf(key: string): ActorTarget | undefined {
    for (const [nodeId, kept] of this.#unsettled) {
      if (kept !== "any" && kept.has(key) && !this.isFree(key)) return this.#peers.get(nodeId);
    }
    return undefined;
  }

  /**
   * Waits until a key is free. Returns `false` as soon as it does not belong to this node.
   *
   * @param onWait Called each time that it has to wait for more news.
   */
  async untilFree(key: string, onWait?: () => void): Promise<boolean> {
    while (this.#phase !== "closed" && this.#owners.isOwn(key)) {
      if (this.isFree(key)) return true;
      onWait?.();
      await this.#progress.promise;
    }
    return false;
  }

  close(): void {
    this.#phase = "closed";
    this.#round.abort();
    this.#report();
  }

  async #follow(peer: ActorTarget, signal: AbortSignal): Promise<void> {
    const { clock } = this.#services;
    const patientUntil = this.#isInMemory ? Infinity : clock.now() + DISAGREEMENT_MS;
    const backoff = new Backoff(FIRST_PAUSE_MS, LAST_PAUSE_MS);
    while (!signal.aborted) {
      const kept = await this.#ask(peer, signal);
      if (this.hasNewcomers) await this.untilIntroduced();
      if (signal.aborted) return;
      const isSettled = kept === "any" ? clock.now() >= patientUntil : kept.size === 0;
      if (isSettled) this.#unsettled.delete(peer.nodeId);
      else this.#unsettled.set(peer.nodeId, kept);
      this.#report();
      if (isSettled) return;
      await sleep(clock, backoff.next(), signal).catch(() => {}); // ends the loop
    }
  }

  async #ask(peer: ActorTarget, signal: AbortSignal): Promise<Kept> {
    try {
      if (this.#services.cluster.standing(peer.nodeId) === "member") {
        const { nodeId } = this.#services;
        const asker = this.#isInMemory && this.#owners.current.some((one) => one.nodeId === nodeId);
        const status = await peer.ask("handover", asker ? [nodeId] : [], {
          timeoutMs: ANSWER_MS,
          signal,
        });
        const { owners, busy, hasMore } = status as HandoverStatus; // see `HostActor`
        const agrees = owners.join() === this.#owners.current.map(({ nodeId }) => nodeId).join();
        return agrees && !hasMore ? new Set(busy) : "any";
      }
    } catch (error) {
      if (!isPulsingError(error, "actor-stopped")) return this.#isInMemory ? "any" : new Set();
    }
    if (this.#peers.get(peer.nodeId) === peer) this.#peers.delete(peer.nodeId);
    return new Set();
  }

  #report(): void {
    if (this.#phase === "open" && this.#unsettled.size === 0) {
      const { current } = this.#owners;
      const isOwner = current.some(({ nodeId }) => nodeId === this.#services.nodeId);
      this.#recent = isOwner ? current : undefined;
    }
    this.#progress.resolve();
    this.#progress = Promise.withResolvers();
  }
}
