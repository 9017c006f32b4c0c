/** The policy that sends all calls with the same key to the same actor. */

import { callback, integer, type OptionTable, readOptions, withDefault } from "../../options.ts";
import { DEFAULT_VIRTUAL_NODES, HashRing } from "./hash_ring.ts";
import type { Candidate, Policy, PolicyCall } from "./policies.ts";
import { type TextOf, textReader } from "./call_text.ts";

/**
 * Options of {@link ConsistentHashPolicy}.
 *
 * @category Load balancing
 */
export interface ConsistentHashOptions {
  /**
   * Returns the key of a call. If it throws, the call fails with the same error.
   *
   * @default the first argument of a method, or the message itself: a text, a number or a bigint
   */
  readonly keyOf?: (call: PolicyCall) => string;
  /**
   * Number of points that each candidate has on the hash ring, 1 to 10 000.
   *
   * With more points the keys are spread more evenly, but a change of the candidates takes longer.
   *
   * @default 160
   */
  readonly virtualNodes?: number;
}

const NAME = "ConsistentHashPolicy";
const OPTIONS = {
  keyOf: callback,
  virtualNodes: withDefault(integer(1, 10_000), DEFAULT_VIRTUAL_NODES),
} satisfies OptionTable<ConsistentHashOptions>;

/**
 * Sends all calls with the same key to the same actor, for example for sessions and caches.
 *
 * All nodes choose the same actor, without messages between them. If an actor is removed, only its
 * keys move, spread over the others. A new actor gets some keys from all others. Until all nodes
 * know of the change, they may choose different actors for the keys that move.
 *
 * The policy ignores load: a key that is called very often can overload its actor.
 *
 * Keys are compared as texts, so the number `1` and the text `"1"` are the same key.
 *
 * @category Load balancing
 *
 * @example Send all calls of a user to one actor
 * ```ts
 * import { ConsistentHashPolicy } from "@pulsing/core";
 * import assert from "node:assert/strict";
 *
 * const candidates = ["a", "b", "c"].map((nodeId) => ({ nodeId, actorId: nodeId }));
 * const policy = new ConsistentHashPolicy();
 * const first = policy.choose(candidates, { method: "login", payload: ["alice", 1] });
 * assert.equal(policy.choose(candidates, { method: "logout", payload: ["alice"] }), first);
 *
 * const others = candidates.filter((candidate) => candidate !== first);
 * const next = policy.choose(others, { payload: "alice" });
 * assert.ok(next !== undefined && next !== first);
 * ```
 */
export class ConsistentHashPolicy implements Policy {
  readonly #keyOf: TextOf;
  readonly #virtualNodes: number;
  #ring: HashRing;

  /**
   * Creates the policy.
   *
   * @throws {TypeError} An option is unknown, or `keyOf` is no function.
   * @throws {RangeError} `virtualNodes` is out of range.
   */
  constructor(options: ConsistentHashOptions = {}) {
    const { keyOf, virtualNodes } = readOptions(NAME, options, OPTIONS);
    this.#keyOf = textReader(NAME, "keyOf", keyOf);
    this.#virtualNodes = virtualNodes;
    this.#ring = new HashRing([], virtualNodes);
  }

  /**
   * Chooses the candidate that the call's key belongs to.
   *
   * @throws {TypeError} The call has no key: there is no `keyOf`, and its first argument or the
   * message is neither a text nor a number.
   */
  choose<C extends Candidate>(candidates: readonly C[], call: PolicyCall = {}): C | undefined {
    if (candidates.length === 0) return undefined;
    const owner = this.#ringOf(candidates).owner(this.#keyOf(call));
    return candidates.find(({ nodeId }) => nodeId === owner);
  }

  /** The hash ring of the candidates; it is kept until they change. */
  #ringOf(candidates: readonly Candidate[]): HashRing {
    const { labels } = this.#ring;
    const isSame = labels.length === candidates.length &&
      candidates.every(({ nodeId }, index) => labels[index] === nodeId);
    if (isSame) return this.#ring;
    return this.#ring = new HashRing(candidates.map(({ nodeId }) => nodeId), this.#virtualNodes);
  }
}
