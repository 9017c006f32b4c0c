/**
 * Keeps the members of a pool running: starts them, replaces lost ones, and ends them.
 *
 * Each member has an _anchor_, an actor in the pool's process that the member's node watches. To end
 * the anchor ends the member, also one that is out of reach now or whose start was never answered.
 *
 * @module
 */

import type { ActorRef } from "../actor/actor_ref.ts";
import { outsideCalls } from "../actor/current_call.ts";
import type { Watcher } from "../actor/termination_notice.ts";
import { type NodeId, SYSTEM_ACTOR_PATH } from "../../base/address.ts";
import { asError, isPulsingError } from "../../base/errors.ts";
import { causeOfFailedCall } from "../../base/failed_calls.ts";
import { backoffMs } from "../../base/platform/backoff.ts";
import { machineOf, sleep, type Timer } from "../../base/platform/clock.ts";
import { isInWorker } from "../system/placement/node_choice.ts";
import type { Placement } from "../system/placement/placement.ts";
import { runtimeActor } from "../system/services/runtime_actor_marks.ts";
import { PoolNodes } from "./pool_nodes.ts";
import { planStarts, type Seat, type Start } from "./pool_plan.ts";
import type { PoolSettings } from "./pool_settings.ts";
import type { Member, Turns } from "./call_queue.ts";

/** The pauses before the replacement of a member that has lived for less than the longest. */
const PAUSE = { firstMs: 10, longestMs: 5_000 };

/** After this time, a pool that starts logs why it has no node. */
const SILENT_WAIT_MS = 2_000;

const ANCHOR = runtimeActor({ receive: () => {} });

/** A member with what is needed to end and replace it. */
interface Tenure {
  readonly anchor: ActorRef;
  readonly watcher: Watcher;
  readonly startedAt: number;
}

/** The members of one pool. */
export class Roster {
  readonly #placement: Placement;
  readonly #settings: PoolSettings;
  readonly #turns: Turns;
  readonly #nodes: PoolNodes;
  readonly #closed = new AbortController();
  /** The indexes that must have a member, each with how many in a row have ended early. */
  readonly #earlyEnds = new Map<number, number>();
  /** The indexes whose first member is gone. */
  readonly #replaced = new Set<number>();
  /** The members that take calls, by index. */
  readonly #members = new Map<number, Member>();
  /** Also has the members that only finish their calls. */
  readonly #tenures = new Map<Member, Tenure>();
  /** The nodes on which members are starting, by index. */
  readonly #starting = new Map<number, NodeId>();
  /** Set until all members have run. */
  #opening: PromiseWithResolvers<void> | undefined = undefined;
  #hasWaitedEnough = false;
  #isAdjustmentDue = false;

  constructor(placement: Placement, settings: PoolSettings, turns: Turns) {
    this.#placement = placement;
    this.#settings = settings;
    this.#turns = turns;
    this.#nodes = new PoolNodes(
      placement.parts,
      settings,
      this.#closed.signal,
      () => this.#adjustSoon(),
    );
    for (let index = 0; index < (settings.size ?? 0); index++) this.#earlyEnds.set(index, 0);
  }

  /** The members that take calls, in the order of their indexes. */
  get members(): readonly Member[] {
    return [...this.#members.values()].sort((one, other) => one.index - other.index);
  }

  /**
   * Resolves when all members run. The caller closes the roster if this fails.
   *
   * @throws What `spawn` would throw, or the reason of {@link Roster.close}.
   */
  async open(): Promise<void> {
    const { clock, logger } = this.#placement.parts.node;
    const opening = Promise.withResolvers<void>();
    this.#opening = opening;
    const timers: Timer[] = [
      clock.setTimer(() => {
        if (this.#starting.size + this.#members.size > 0) return;
        logger.warn("a pool waits for a node", { reason: this.#nodes.whyNone().message });
      }, SILENT_WAIT_MS),
      clock.setTimer(() => {
        this.#hasWaitedEnough = true;
        this.#adjustSoon();
      }, this.#settings.waitMs),
    ];
    this.#nodes.open();
    try {
      await opening.promise;
    } finally {
      for (const timer of timers) timer.cancel();
    }
  }

  /** Replaces a member that has ended or is out of reach. Does nothing if that has been done. */
  lose(member: Member, error: Error | undefined): void {
    const { index, ref: { nodeId } } = member;
    if (this.#members.get(index) !== member) return;
    const { node } = this.#placement.parts;
    const livedMs = node.clock.now() - (this.#tenures.get(member)?.startedAt ?? 0);
    const earlyEnds = livedMs < PAUSE.longestMs ? (this.#earlyEnds.get(index) ?? 0) + 1 : 0;
    this.#earlyEnds.set(index, earlyEnds);
    this.#retire(member);
    if (node.isDraining) return;
    const fields = { ...this.#fields(index, nodeId), ...(error && { reason: error.message }) };
    node.logger.warn("a member of a pool is lost, and will be replaced", fields);
    this.#adjustSoon();
  }

  /** Ends all members. It never rejects: a member that is out of reach ends through its anchor. */
  async close(mode: "stop" | "kill", reason: unknown): Promise<void> {
    this.#closed.abort(reason);
    this.#opening?.reject(reason);
    this.#members.clear();
    await Promise.all([...this.#tenures].map(async ([member, { watcher }]) => {
      member.ref.target.unwatch(watcher);
      await member.ref.target.terminate?.(mode).catch(() => {});
      this.#dismiss(member);
    }));
  }

  /** Adjusts once for many changes, and not on behalf of the caller that has noticed one. */
  #adjustSoon(): void {
    if (this.#isAdjustmentDue) return;
    this.#isAdjustmentDue = true;
    this.#placement.parts.node.clock.defer(() => {
      this.#isAdjustmentDue = false;
      outsideCalls(() => this.#adjust());
    });
  }

  /** Starts the members that are missing. */
  #adjust(): void {
    const { node, cluster } = this.#placement.parts;
    if (this.#closed.signal.aborted || node.isDraining) return;
    // The first members wait for all answers, or the fastest node would get them all.
    if (this.#opening !== undefined && this.#members.size === 0 && this.#nodes.isAsking) return;
    for (const member of this.#members.values()) {
      if (cluster.isDraining(member.ref.nodeId)) this.#retire(member);
    }
    const sizing = this.#settings.size === undefined ? "growing" : "fixed";
    const starts = planStarts(this.#seats(), this.#nodes.shares(), sizing);
    for (const { index, nodeId } of starts) this.#starting.set(index, nodeId);
    for (const start of starts) void this.#start(start);
    this.#settleOpening();
  }

  #seats(): Seat[] {
    return [...new Set([...this.#earlyEnds.keys(), ...this.#starting.keys()])].map((index) => ({
      index,
      nodeId: this.#starting.get(index) ?? this.#members.get(index)?.ref.nodeId,
      canMove: this.#replaced.has(index) && !this.#starting.has(index),
    }));
  }

  #settleOpening(): void {
    if (this.#opening === undefined || this.#starting.size > 0) return;
    if (this.#members.size > 0 && this.#members.size === this.#earlyEnds.size) {
      this.#opening.resolve();
      this.#opening = undefined;
    } else if (this.#hasWaitedEnough) this.#opening.reject(this.#nodes.whyNone());
  }

  async #start({ index, nodeId }: Start): Promise<void> {
    const { node, spawning } = this.#placement.parts;
    const { id, cls, placement, spawnOptions, argsOf } = this.#settings;
    const { signal } = this.#closed;
    const earlyEnds = this.#earlyEnds.get(index) ?? 0;
    const pauseMs = earlyEnds === 0 ? 0 : backoffMs(PAUSE.firstMs, PAUSE.longestMs, earlyEnds - 1);
    let anchor: ActorRef | undefined;
    let isRefused = false;
    const onRefused = (error: Error) => {
      isRefused = true;
      return Promise.reject(error);
    };
    try {
      if (pauseMs > 0) await sleep(node.clock, pauseMs, signal);
      anchor = (await spawning.receiver(ANCHOR, {})).ref;
      // A simulation has no threads, and needs none, since computing takes none of its time.
      const worker = isInWorker(placement) && machineOf(node.clock) === undefined;
      const there = { nodeId, worker };
      const options = { ...spawnOptions, args: argsOf(index), placement: there, signal };
      const pool = { id, index, anchor };
      const ref = await this.#placement.spawnOn(nodeId, cls, options, { pool, onRefused });
      signal.throwIfAborted();
      this.#enlist({ index, ref, calls: 0, onIdle: undefined }, anchor);
    } catch (error) {
      if (anchor !== undefined) this.#drop(anchor);
      this.#nodes.setAside(nodeId, asError(error));
      const isOfMember = !signal.aborted && !isRefused && !isNodeLost(error, nodeId);
      if (isOfMember) this.#startFailed({ index, nodeId }, error);
    }
    this.#starting.delete(index);
    this.#adjustSoon();
  }

  #enlist(member: Member, anchor: ActorRef): void {
    const { index, ref } = member;
    const watcher: Watcher = {
      watcherId: `pool ${this.#settings.id}`,
      terminated: ({ error }) => this.lose(member, error),
    };
    ref.target.watch(watcher);
    const former = this.#members.get(index);
    if (former !== undefined) this.#retire(former);
    const startedAt = this.#placement.parts.node.clock.now();
    this.#tenures.set(member, { anchor, watcher, startedAt });
    this.#earlyEnds.set(index, this.#earlyEnds.get(index) ?? 0);
    this.#members.set(index, member);
    this.#nodes.started(ref.nodeId);
    this.#turns.add(member);
  }

  #startFailed({ index, nodeId }: Start, error: unknown): void {
    if (this.#opening !== undefined) return this.#opening.reject(error);
    const fields = { ...this.#fields(index, nodeId), error };
    this.#placement.parts.node.logger.warn("a member of a pool did not start", fields);
  }

  /** Gives a member no more calls, and ends it after those that it has. */
  #retire(member: Member): void {
    this.#members.delete(member.index);
    this.#replaced.add(member.index);
    this.#turns.remove(member);
    member.onIdle = () => this.#dismiss(member);
    if (member.calls === 0) member.onIdle();
  }

  #dismiss(member: Member): void {
    const tenure = this.#tenures.get(member);
    if (tenure === undefined) return;
    this.#tenures.delete(member);
    member.ref.target.unwatch(tenure.watcher);
    this.#drop(tenure.anchor);
  }

  #drop(anchor: ActorRef): void {
    this.#placement.parts.node.cellWithId(anchor.actorId)?.kill();
  }

  #fields(index: number, nodeId: NodeId): Record<string, unknown> {
    const { id: pool, className } = this.#settings;
    return { className, pool, index, nodeId };
  }
}

/** Whether a start has failed because its node has ended meanwhile, and not in the member's code. */
function isNodeLost(error: unknown, nodeId: NodeId): boolean {
  if (!isPulsingError(error) || error.nodeId !== nodeId) return false;
  const isOfNode = (error.actor ?? SYSTEM_ACTOR_PATH) === SYSTEM_ACTOR_PATH;
  return isOfNode && causeOfFailedCall(error) === "cut-off";
}
