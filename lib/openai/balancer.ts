/** Chooses the instance of a model that gets a request. */

import type { ActorId } from "../address.ts";
import { CacheAwarePolicy } from "../cluster/policies/cache_aware.ts";
import type { Candidate } from "../cluster/policies/policies.ts";
import type { InFlightCalls } from "../system/resolving/in_flight_calls.ts";
import { type ChatMessage, messageText } from "./model.ts";
import type { BalancingOptions } from "./options.ts";

/** The part of a prompt that an instance must have seen to be preferred. */
const KNOWN_SHARE = 0.3;
/** The part of its capacity by which a preferred instance may be ahead of the least busy one. */
const LEAD_SHARE = 0.25;
/** Characters of prompts that are remembered for each instance. */
const REMEMBERED_CHARS = 1_000_000;

/** Sends each request to the instance with the fewest open ones, or to one that knows its prompt. */
export class Balancer {
  readonly #open: InFlightCalls;
  readonly #capacity: number;
  readonly #affinity: CacheAwarePolicy | undefined;
  #turn = 0;

  /** @param open The open requests of each instance. */
  constructor(model: Required<BalancingOptions>, open: InFlightCalls) {
    this.#open = open;
    this.#capacity = model.maxRequestsPerInstance;
    if (!model.prefixAffinity) return;
    this.#affinity = new CacheAwarePolicy({
      cacheThreshold: KNOWN_SHARE,
      balanceAbs: LEAD_SHARE * this.#capacity,
      maxTreeChars: REMEMBERED_CHARS,
    });
  }

  /**
   * Chooses an instance that has room.
   *
   * @param all All instances of the model.
   * @param isUsable Whether an instance may get this request.
   * @param messages The conversation of a chat request.
   */
  choose<C extends Candidate>(
    all: readonly C[],
    isUsable: (actorId: ActorId) => boolean,
    messages?: readonly ChatMessage[],
  ): C | undefined {
    // The others stay in the list, with an endless load: the policy would forget their prompts.
    const rated = all.map((instance) => {
      const { actorId, nodeId } = instance;
      const open = this.#open.to(actorId);
      const inFlight = open < this.#capacity && isUsable(actorId) ? open : Infinity;
      return { instance, actorId, nodeId, inFlight };
    });
    const least = Math.min(...rated.map(({ inFlight }) => inFlight));
    if (least === Infinity) return undefined;
    if (this.#affinity !== undefined && messages !== undefined) {
      return this.#affinity.choose(rated, { payload: promptOf(messages) })?.instance;
    }
    const idlest = rated.filter(({ inFlight }) => inFlight === least);
    const chosen = idlest[this.#turn % idlest.length];
    this.#turn++;
    return chosen?.instance;
  }
}

/** Answers are left out: a long one would make the next turn look new to the instance that wrote it. */
function promptOf(messages: readonly ChatMessage[]): string {
  return messages.filter(({ role }) => role !== "assistant").map(messageText).join("\n");
}
