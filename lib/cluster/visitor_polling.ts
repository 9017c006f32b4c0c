/**
 * Keeps a {@link VisitorView} up to date by polling one member, and another if that one fails.
 *
 * @module
 */

import type { CellNode } from "../actor/cell/cell_node.ts";
import { asError, PulsingRuntimeError } from "../errors.ts";
import type { Link } from "../link/link.ts";
import type { Links } from "../link/links.ts";
import { endsWithin, sleep } from "../world/clock.ts";
import { type Random, shuffled } from "../world/random.ts";
import type { Cluster } from "./cluster.ts";
import { lookUpSeeds } from "./joining/seeds.ts";
import { isReachable, type Member } from "./membership/member.ts";
import type { VisitorView } from "./views/visitor_view.ts";

const ASK_INTERVAL_MS = 1_000;

/** The polling interval per member, and its maximum. The answer grows with the cluster. */
const LARGE_CLUSTER = { perMemberMs: 30, maxMs: 3_000 };

/** The next address is tried after this time, while those before it may still answer. */
const HEAD_START_MS = 250;

/** Without any answer for this time, the cluster counts as lost. */
const LOST_AFTER_MS = 5_000;

/** What {@link VisitorPolling} depends on. */
export interface VisitorPollingOptions {
  readonly node: CellNode;
  readonly links: Links;
  readonly random: Random;
  readonly cluster: Cluster;
  readonly view: VisitorView;
  readonly seeds: readonly string[];
  /** Ends the visit. */
  readonly signal: AbortSignal;
  /** Asks a follower for the members. Only its head, which is among them, answers comparisons. */
  membersOf(follower: Link, signal: AbortSignal): Promise<readonly Member[]>;
}

/** The contact of a visitor with its cluster. */
export class VisitorPolling {
  readonly #options: VisitorPollingOptions;
  /** The link to the member that has answered last. */
  #contact: Link | undefined = undefined;
  #failure: Error | undefined = undefined;

  constructor(options: VisitorPollingOptions) {
    this.#options = options;
  }

  /** Why no member answers; `undefined` while one does. */
  get failure(): Error | undefined {
    return this.#failure;
  }

  /**
   * Tries each seed once, and returns when the view is complete. Asks until the signal aborts.
   *
   * @throws {PulsingRuntimeError} kind `"join-failed"`; its cause has the error of each address.
   */
  async begin(timeoutMs: number): Promise<void> {
    await this.#search(timeoutMs);
    this.#follow().catch(() => {}); // only the signal ends it
  }

  async #follow(): Promise<never> {
    const { node, cluster, signal } = this.#options;
    const { perMemberMs, maxMs } = LARGE_CLUSTER;
    for (;;) {
      const pacedMs = Math.min(maxMs, perMemberMs * cluster.reachable().length);
      await sleep(node.clock, Math.max(ASK_INTERVAL_MS, pacedMs), signal);
      if (this.#contact && await this.#ask(this.#contact, ASK_INTERVAL_MS, signal)) continue;
      this.#failure = await this.#search(LOST_AFTER_MS).then(() => undefined, asError);
    }
  }

  async #search(timeoutMs: number): Promise<void> {
    this.#contact = undefined;
    const over = new AbortController();
    const timer = this.#options.node.clock.setTimer(() => over.abort(silent()), timeoutMs);
    const failures = await this.#tryAll(over).finally(() => timer.cancel());
    if (this.#contact !== undefined) return;
    const reasons = [...failures].slice(0, 3).map(([at, { message }]) => `${at} (${message})`);
    throw new PulsingRuntimeError(`Cannot reach the cluster: ${reasons.join(", ")}`, {
      kind: "join-failed",
      retryable: true,
      cause: new AggregateError(failures.values(), "all addresses failed"),
    });
  }

  /** Returns the failures by address. The first member that answers aborts `over`. */
  async #tryAll(over: AbortController): Promise<ReadonlyMap<string, Error>> {
    const { node, cluster, random } = this.#options;
    const signal = AbortSignal.any([over.signal, this.#options.signal]);
    const seeds = await lookUpSeeds({ ...this.#options, own: undefined, signal });
    const failures = new Map(seeds.failures);
    const addresses = new Set(seeds.candidates.map(({ target }) => target));
    for (const { addr } of shuffled(random, cluster.reachable())) addresses.add(addr);
    const tries: Promise<unknown>[] = [];
    for (const address of addresses) {
      const attempt = this.#try(address, addresses, signal)
        .then(() => over.abort(), (error) => failures.set(address, asError(error)));
      const isLast = tries.push(attempt) === addresses.size;
      await (isLast ? Promise.all(tries) : endsWithin(node.clock, attempt, HEAD_START_MS));
      if (signal.aborted) break;
    }
    await Promise.all(tries);
    return failures;
  }

  /** @param addresses Receives the addresses that a follower knows. */
  async #try(address: string, addresses: Set<string>, signal: AbortSignal): Promise<void> {
    const { links, membersOf } = this.#options;
    const link = await links.dial(address, signal);
    if (link.peer.role === "follower") {
      for (const { addr } of (await membersOf(link, signal)).filter(isReachable)) {
        addresses.add(addr);
      }
      throw unanswered("it is a follower, and its head does not answer");
    }
    if (!await this.#ask(link, Infinity, signal)) throw unanswered("the link has ended");
    this.#contact ??= link;
  }

  /** Returns whether the member has sent its complete state in time. */
  async #ask(link: Link, timeoutMs: number, signal: AbortSignal): Promise<boolean> {
    if (!link.isOpen) return false;
    const { view, cluster } = this.#options;
    view.requestState(link.nodeId);
    for (const { message } of view.takeOutgoing()) link.control(message);
    await cluster.until(() => view.hasStateOf(link.nodeId) || !link.isOpen, timeoutMs, signal);
    return view.hasStateOf(link.nodeId);
  }
}

function silent(): PulsingRuntimeError {
  return unanswered("it did not answer in time, or is not a Pulsing node");
}

function unanswered(why: string): PulsingRuntimeError {
  const options = { kind: "node-unreachable", retryable: true } as const;
  return new PulsingRuntimeError(`Cannot ask the node: ${why}`, options);
}
