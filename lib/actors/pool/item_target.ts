/**
 * The target behind the proxy that the callback of a pool's `$map` gets for one item. It forwards
 * calls to the item's member, and records enough to decide whether a failed item may be repeated on
 * another member.
 *
 * @module
 */

import type { ActorTarget } from "../actor/actor_ref.ts";
import type { CallOptions } from "../actor/calls/call_options.ts";
import { refused } from "../actor/calls/refusal.ts";
import type { EndMode } from "../actor/stop_options.ts";
import type { Watcher } from "../actor/termination_notice.ts";
import type { ActorId, NodeId } from "../../base/address.ts";
import { isPulsingError } from "../../base/errors.ts";
import { effectOfFailedCall, isActorGone } from "../../base/failed_calls.ts";
import { machineOf } from "../../base/platform/clock.ts";
import { isMethodsAnswer, type RunningPool } from "./running_pool.ts";
import type { PoolMember } from "./call_queue.ts";

/** How many causes of an error are searched for the loss of a member. A chain may be a circle. */
const MAX_CAUSES = 8;

/** Forwards the calls of one item to its member, and counts those that the member refuses. */
export class ItemTarget implements ActorTarget {
  readonly path = undefined;
  readonly actorId: ActorId;
  readonly nodeId: NodeId;
  readonly address: string | undefined;
  readonly className: string | undefined;
  readonly #pool: RunningPool;
  readonly #member: PoolMember;
  #sent = 0;
  #refused = 0;
  /** Whether a call has failed without an answer of the member. */
  #isInDoubt = false;

  constructor(pool: RunningPool, member: PoolMember) {
    const { target } = member.ref;
    this.#pool = pool;
    this.#member = member;
    this.actorId = target.actorId;
    this.nodeId = target.nodeId;
    this.address = target.address;
    this.className = target.className;
    machineOf(pool.parts.node.clock)?.adoptTarget(this);
  }

  /** Whether the member has refused each call, so that the item has certainly not run. */
  get isRefused(): boolean {
    return this.#refused > 0 && this.#refused === this.#sent;
  }

  /** Whether the item has failed with an error because its member is lost. */
  isLost(error: unknown): boolean {
    return this.#refused > 0 || isLossOf(this.#member, error);
  }

  /** Gives the member back to the pool. */
  release(): void {
    if (this.#isInDoubt) this.#pool.releaseWhenFree(this.#member);
    else this.#pool.queue.release(this.#member);
  }

  ask(method: string | undefined, payload: unknown, options?: CallOptions): Promise<unknown> {
    this.#sent++;
    const onRefused = (error: Error) => {
      if (isActorGone(error)) {
        this.#refused++;
        this.#pool.roster.lose(this.#member, error);
      }
      return refused(error, undefined);
    };
    return this.#member.ref.target.ask(method, payload, options, onRefused).catch((error) => {
      this.#isInDoubt ||= !isMethodsAnswer(error);
      throw error;
    });
  }

  tell(method: string | undefined, payload: unknown, options?: CallOptions): Promise<void> {
    this.#sent++;
    return this.#member.ref.target.tell(method, payload, options);
  }

  watch(watcher: Watcher): void {
    this.#member.ref.target.watch(watcher);
  }

  unwatch(watcher: Watcher): void {
    this.#member.ref.target.unwatch(watcher);
  }

  async terminate(mode: EndMode, options?: CallOptions): Promise<void> {
    await this.#member.ref.target.terminate?.(mode, options);
  }
}

/**
 * Whether an error, or a cause of it, says that a member has ended or its node is lost.
 *
 * The member's method may pass on such an error of a call of its own. That error names another actor
 * or another node.
 */
function isLossOf({ ref }: PoolMember, thrown: unknown): boolean {
  let error = thrown;
  for (let depth = 0; depth < MAX_CAUSES && error instanceof Error; depth++) {
    if (isPulsingError(error) && effectOfFailedCall(error) !== undefined) {
      return error.nodeId === ref.nodeId && (error.actor ?? ref.actorId) === ref.actorId;
    }
    error = error.cause;
  }
  return false;
}
