/**
 * The load and the health of one model server, as one OpenAI router has seen them. A server that
 * keeps failing is set aside for a while.
 *
 * @module
 */

import type { NodeId } from "../../base/address.ts";
import { backoffMs } from "../../base/platform/backoff.ts";
import type { Logger } from "../../base/platform/logger.ts";

/** Failures in a row that set a server aside. A single one may be the fault of its request. */
const FAILURES_IN_A_ROW = 2;

/** How long a server is set aside at first. The time doubles each time that it fails again. */
const FIRST_PAUSE_MS = 5_000;

/** The longest that a server is set aside. */
const LONGEST_PAUSE_MS = 300_000;

/** A model server with all its models, or an actor that is a model. */
export class Server {
  readonly key: string;
  /** The server's URL without the scheme, or the path of the actor. */
  readonly name: string;
  readonly nodeId: NodeId;
  /** The slots that this router's requests have taken. */
  open = 0;
  /** Higher for a server that got a request more recently. */
  lastTurn = 0;
  readonly #logger: Logger;
  #failures = 0;
  #pauses = 0;
  #pausedUntil = -Infinity;

  constructor({ key, name, nodeId }: Pick<Server, "key" | "name" | "nodeId">, logger: Logger) {
    this.key = key;
    this.name = name;
    this.nodeId = nodeId;
    this.#logger = logger;
  }

  /**
   * Whether it is only a last resort. After its pause, that holds again while it has an open
   * request, until one succeeds.
   */
  isSetAside(now: number): boolean {
    return this.#pauses > 0 && (now < this.#pausedUntil || this.open > 0);
  }

  /** Counts a request that it has failed. */
  noteFailure(now: number): void {
    this.#failures++;
    if (this.#failures >= FAILURES_IN_A_ROW) this.#pause(now, 0);
  }

  /** Sets it aside at once, for at least as long as it has kept a request waiting. */
  noteTimeout(now: number, waitedMs: number): void {
    this.#failures = FAILURES_IN_A_ROW;
    this.#pause(now, waitedMs);
  }

  /** Forgets its failures, after a complete answer. */
  noteSuccess(): void {
    if (this.#pauses > 0) {
      this.#logger.info("a server answers again", { server: this.name, nodeId: this.nodeId });
    }
    this.#failures = 0;
    this.#pauses = 0;
    this.#pausedUntil = -Infinity;
  }

  #pause(now: number, leastMs: number): void {
    if (now < this.#pausedUntil) return; // requests that fail together count once
    const usualMs = backoffMs(FIRST_PAUSE_MS, LONGEST_PAUSE_MS, this.#pauses);
    const pauseMs = Math.max(usualMs, Math.min(leastMs, LONGEST_PAUSE_MS));
    this.#pausedUntil = now + pauseMs;
    this.#pauses++;
    const fields = { server: this.name, nodeId: this.nodeId, pauseMs };
    this.#logger.warn("a failing server is set aside", fields);
  }
}
