/**
 * Sends the messages of a view in parts of limited size, and long answers over several turns.
 *
 * @module
 */

import type { NodeBasics } from "../../actor/cell/cell_node.ts";
import type { Link } from "../../link/link.ts";
import type { RateLimitedWarnings } from "../../world/rate_limited_warnings.ts";
import { TimeSlice } from "../../world/time_slice.ts";
import { splitMessage } from "../gossip/updates.ts";
import { type ClusterMessage, wireMessageOf } from "../messages.ts";

/**
 * The most answers that wait for a later turn. Further ones are sent at once, so that the link
 * stops reading from a peer that asks faster than it reads.
 */
const MAX_WAITING = 64;

type Receiver = Pick<Link, "nodeId" | "isUp" | "control">;

/**
 * Writes cluster messages to links.
 *
 * Only the answer of a comparison can have all names of the cluster. Other messages may overtake
 * its parts, because updates can be merged in any order.
 */
export class MessageSender {
  readonly #warnings: RateLimitedWarnings;
  readonly #slice: TimeSlice;
  readonly #maxBytes: number;
  /** The remaining parts of answers, the oldest answer first. */
  readonly #waiting: [Receiver, Iterator<ClusterMessage>][] = [];

  constructor(
    { clock, limits }: Pick<NodeBasics, "clock" | "limits">,
    warnings: RateLimitedWarnings,
  ) {
    this.#warnings = warnings;
    this.#slice = new TimeSlice(clock);
    // Half of the limit, because sizes are estimated and a longer message is not sent at all.
    this.#maxBytes = Math.min(limits.maxGossipBytes, limits.maxMessageBytes / 2);
  }

  /** Sends a message. A part that cannot be sent is only logged. */
  send(link: Receiver, message: ClusterMessage): void {
    const parts = splitMessage(wireMessageOf(message), this.#maxBytes);
    const isAnswer = message.kind === "names" && message.entries !== undefined;
    if (!isAnswer || this.#waiting.length >= MAX_WAITING) {
      for (const part of parts) this.#write(link, part);
    } else if (this.#waiting.push([link, parts]) === 1) this.#sendWaiting();
  }

  #sendWaiting(): void {
    for (let first = this.#waiting[0]; first !== undefined; first = this.#waiting[0]) {
      const [link, parts] = first;
      const { done, value: part } = parts.next();
      if (!done) this.#write(link, part);
      if (done || !link.isUp) this.#waiting.shift();
      else if (part.kind === "gossip") { // not the last part
        const pause = this.#slice.pause();
        if (pause !== undefined) return void pause.then(() => this.#sendWaiting());
      }
    }
  }

  #write(link: Receiver, part: ClusterMessage): void {
    try {
      link.control(part);
    } catch (error) {
      this.#warnings.warn("not sent", "news not sent", { nodeId: link.nodeId, error });
    }
  }
}
