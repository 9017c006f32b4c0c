/**
 * Counts the calls of each actor of a node, and makes the sorted list of actors in the node's
 * report.
 *
 * Rates and mean times cover the last closed period. A report closes the period if it is at least
 * 500 ms long. The share of time for which an actor kept the thread busy fades over about ten
 * seconds instead.
 */

import { ActorCell } from "../actor/cell/actor_cell.ts";
import type { Activity } from "../actor/loop_watch.ts";
import type { LocalNode } from "../node/local_node.ts";
import {
  type ActorReport,
  type CallFigures,
  type NodeReport,
  type ReportQuery,
  statusOf,
} from "../node/node_report.ts";
import { poolPlaceOf } from "../node/pool_membership.ts";
import { isRuntimeActor } from "../node/services/runtime_actor_marks.ts";
import { loadOf } from "./actor_load.ts";
import { type HandledCall, OTHER } from "./measurement.ts";

/**
 * Reports within this many milliseconds of each other share their rates, as with several viewers.
 */
const MIN_PERIOD_MS = 500;
/** The longest list of actors, or of running calls. */
export const MAX_LISTED = 1_000;

type Sort = NonNullable<ReportQuery["sort"]>;

/** The lowest rank is listed first. */
type Rank = number | string;

/** How each order ranks an actor. */
export const RANKS: Readonly<Record<Sort, (cell: ActorCell, figures: ActorTally) => Rank>> = {
  load: (cell, figures) => -loadOf(figures, cell.inFlight, cell.mailboxLength),
  busy: (_cell, figures) => -figures.busy,
  streams: (cell) => -cell.runner.openStreams,
  mailbox: (cell) => -cell.mailboxLength,
  inFlight: (cell) => -cell.inFlight,
  calls: (_cell, figures) => -figures.callsPerSecond,
  errors: (_cell, figures) => -figures.errorsPerSecond,
  restarts: (cell) => -cell.totalRestarts,
  // The two highest code units put entities after named actors, and anonymous ones last.
  name: (cell) => cell.path ?? (cell.entity ? `\ufffe${cell.label}` : "\uffff"),
};

/** Counts calls by actor. An actor's count is dropped when the actor ends. */
export class ActorList {
  readonly #node: LocalNode;
  readonly #total = new CallTally();
  readonly #tallies = new WeakMap<ActorCell, ActorTally>();
  #periodBeganAt: number;

  constructor(node: LocalNode) {
    this.#node = node;
    this.#periodBeganAt = node.clock.now();
  }

  /** @param cell `undefined` if the actor has ended, or if only its worker knows it. */
  add(call: HandledCall, cell: ActorCell | undefined): void {
    this.#total.add(call);
    if (cell !== undefined) this.#tallyOf(cell).add(call);
  }

  /** Credits time to an actor. Activities that belong to no actor are left out. */
  addBusy({ cell, method = "receive" }: Activity, ms: number): void {
    if (cell instanceof ActorCell) this.#tallyOf(cell).addBusy(method, ms);
  }

  /**
   * Walks over the actors once, and describes only those that are listed. The caller has checked
   * the query, and `now` is on the monotonic clock.
   */
  read(query: ReportQuery, now: number): Pick<NodeReport, "total" | "actors" | "matched"> {
    const periodMs = now - this.#periodBeganAt;
    const isDue = periodMs >= MIN_PERIOD_MS;
    if (isDue) {
      this.#periodBeganAt = now;
      this.#total.close(periodMs);
    }
    const rankOf = RANKS[query.sort ?? "load"];
    const first = new First<ActorCell>(Math.min(query.actors ?? 0, MAX_LISTED));
    for (const cell of this.#node.cells()) {
      const tally = this.#tallies.get(cell);
      if (isDue) tally?.close(periodMs);
      if (isMatch(cell, query)) first.offer(cell, rankOf(cell, tally ?? UNUSED));
    }
    const actors = first.items.map((cell) => this.#describe(cell, now));
    return { total: { ...this.#total }, actors, matched: first.offered };
  }

  #tallyOf(cell: ActorCell): ActorTally {
    let tally = this.#tallies.get(cell);
    if (tally === undefined) {
      tally = new ActorTally();
      this.#tallies.set(cell, tally);
    }
    return tally;
  }

  #describe(cell: ActorCell, now: number): ActorReport {
    const { openStreams: streams, isInWorker } = cell.runner;
    const figures = this.#tallies.get(cell) ?? UNUSED;
    return Object.assign(statusOf(cell, now), figures, { streams, isInWorker });
  }
}

/** Whether a query asks for an actor. */
export function isMatch(cell: ActorCell, { match, runtime }: ReportQuery): boolean {
  if (runtime !== true && isRuntimeActor(cell)) return false;
  if (!match) return true;
  const texts = [cell.label, cell.className, cell.actorId, poolPlaceOf(cell)?.id];
  return texts.some((text) => text?.includes(match));
}

/** Keeps the items with the lowest ranks. Among equal ranks, the earliest are kept. */
class First<T> {
  offered = 0;
  readonly #limit: number;
  #kept: { readonly item: T; readonly rank: Rank }[] = [];
  #worst: Rank | undefined = undefined;

  constructor(limit: number) {
    this.#limit = limit;
  }

  get items(): T[] {
    this.#cut();
    return this.#kept.map(({ item }) => item);
  }

  offer(item: T, rank: Rank): void {
    this.offered++;
    if (this.#limit === 0 || (this.#worst !== undefined && rank >= this.#worst)) return;
    // Sorting only after `limit` more items keeps the cost of each item low.
    if (this.#kept.push({ item, rank }) >= 2 * this.#limit) this.#cut();
  }

  #cut(): void {
    this.#kept.sort((one, other) => one.rank < other.rank ? -1 : +(one.rank > other.rank));
    this.#kept = this.#kept.slice(0, this.#limit);
    this.#worst = this.#kept[this.#limit - 1]?.rank;
  }
}

/**
 * Totals, and rates of the last period that was closed. Reports copy all public fields, also those
 * of subclasses.
 */
class CallTally implements CallFigures {
  calls = 0;
  errors = 0;
  callsPerSecond = 0;
  errorsPerSecond = 0;
  waitMs = 0;
  handleMs = 0;
  // Sums of the open period.
  #calls = 0;
  #errors = 0;
  #handled = 0;
  #waitMs = 0;
  #handleMs = 0;

  add({ waitMs, handleMs, isStream, error }: HandledCall): void {
    this.calls++;
    this.#calls++;
    this.#waitMs += waitMs;
    if (error !== undefined) {
      this.errors++;
      this.#errors++;
    }
    if (handleMs === undefined || isStream) return;
    this.#handled++;
    this.#handleMs += handleMs;
  }

  /** Ends a period. A period without calls leaves the mean times unchanged. */
  close(periodMs: number): void {
    this.callsPerSecond = this.#calls * 1_000 / periodMs;
    this.errorsPerSecond = this.#errors * 1_000 / periodMs;
    if (this.#calls > 0) this.waitMs = this.#waitMs / this.#calls;
    if (this.#handled > 0) this.handleMs = this.#handleMs / this.#handled;
    this.#calls = 0;
    this.#errors = 0;
    this.#handled = 0;
    this.#waitMs = 0;
    this.#handleMs = 0;
  }
}

/**
 * The most methods counted for one actor. Callers choose the names, so the number needs a bound.
 */
const MAX_METHODS = 64;
/**
 * The time constant with which busy time decays, long enough to show work that recurs every few
 * seconds.
 */
const FADE_MS = 10_000;

/** The calls of one actor, and the time for which they have kept the thread busy. */
class ActorTally extends CallTally {
  busy = 0;
  busiestMethod: string | undefined = undefined;
  /** The busy time by method, and the total time that it is a share of. Both decay. */
  readonly #busyMs = new Map<string, number>();
  #totalMs = 0;

  addBusy(method: string, ms: number): void {
    const name = this.#busyMs.size < MAX_METHODS || this.#busyMs.has(method) ? method : OTHER;
    this.#busyMs.set(name, (this.#busyMs.get(name) ?? 0) + ms);
  }

  override close(periodMs: number): void {
    super.close(periodMs);
    const times = [...this.#busyMs].sort(([, one], [, other]) => other - one);
    const busyMs = times.reduce((sum, [, ms]) => sum + ms, 0);
    this.#totalMs += periodMs;
    this.busy = Math.min(1, busyMs / this.#totalMs);
    this.busiestMethod = times[0]?.[0];
    const kept = Math.exp(-periodMs / FADE_MS);
    this.#totalMs *= kept;
    for (const [method, ms] of times) this.#busyMs.set(method, kept * ms);
  }
}

/** The figures of an actor that has had no call. */
const UNUSED = new ActorTally();
