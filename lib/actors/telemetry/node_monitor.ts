/**
 * Collects the figures of a node for reports, scrapes and OpenTelemetry.
 *
 * ```text
 * hooks ─► ThreadObserver ─► spans                ┌─► WorkMetrics ─► /metrics, OpenTelemetry
 *                └─► measurements ─► NodeMonitor ─┤
 *         those of workers, in batches ──┘        └─► ActorList ───► SystemActor.report
 * ```
 *
 * `NodeParts` loads the monitor only when reports, metrics or traces are requested. A measurement
 * is the record of one finished call or other piece of work (`measurement.ts`).
 *
 * Calls are measured only on demand. Each report renews a lease, which keeps the counts by actor
 * going for a minute. Once metrics have been requested, measuring goes on until the node ends.
 */

import type { Callee } from "../actor/call_observer.ts";
import type { ActorCell } from "../actor/cell/actor_cell.ts";
import type { Activity, LoopWatch } from "../actor/loop_watch.ts";
import type { Link } from "../link/link.ts";
import { systemClock } from "../../base/platform/clock.ts";
import { processUsage } from "../../base/platform/runtime.ts";
import { NodeHolds } from "../holds/node_holds.ts";
import type { LocalNode } from "../node/local_node.ts";
import { type NodeLog, Recent } from "../node/node_log.ts";
import type {
  FollowedCall,
  LinkReport,
  NodeMetrics,
  NodeReport,
  ReportQuery,
} from "../node/node_report.ts";
import type { Member } from "../cluster/membership/member.ts";
import { ActorList, RANKS } from "./actor_list.ts";
import { FollowedActors } from "./followed_calls.ts";
import { listServices, readFigures } from "./service_figures.ts";
import type { Measurement } from "./measurement.ts";
import { type Instruments, prometheusText, type Reading } from "./metric.ts";
import { RunningList } from "./running_list.ts";
import type { MeasurementSink } from "./served_call.ts";
import { classStates, readState, STATE_METRICS } from "./state_metrics.ts";
import { openTelemetry, ThreadObserver } from "./thread_observer.ts";
import type { Tracing } from "./open_telemetry.ts";
import { WorkMetrics } from "./work_metrics.ts";
import type { ServiceHost } from "../node/services/service_host.ts";
import {
  boolean,
  check,
  checkOption,
  isText,
  oneOf,
  type OptionTable,
} from "../../base/options.ts";

/** How long calls are measured after a report, in milliseconds. */
const REPORT_LEASE_MS = 60_000;
/** How long a report shows a delay of the event loop, in milliseconds. */
const DELAY_SHOWN_MS = 5_000;
const FOLLOWED_CALLS = 200;
const NO_SDK = "telemetry is on, but nothing is exported: register an OpenTelemetry SDK before " +
  "the system starts, or run Deno with OTEL_DENO=true";

/** The parts of a node that its monitor uses. */
export interface MonitorParts {
  readonly node: LocalNode;
  readonly host: ServiceHost;
  readonly log: NodeLog;
  readonly observed: { metrics(): NodeMetrics; members(): readonly Member[] };
  /** Whether to use OpenTelemetry. */
  readonly telemetry: boolean;
  links(): Iterable<Link>;
  /** Has the workers send their measurements to `record`, or stop measuring. */
  measureWorkers(record: ((measurement: Measurement) => void) | undefined): void;
}

const MAX_TEXT_LENGTH = 1_024;

const COUNT = check("a non-negative integer", (one) => Number.isInteger(one) && Number(one) >= 0);
const TEXT = check(
  `a text of at most ${MAX_TEXT_LENGTH} characters`,
  (one) => isText(one) && one.length <= MAX_TEXT_LENGTH,
);

const FIELDS: OptionTable<ReportQuery> = {
  actors: COUNT,
  sort: oneOf(...Object.keys(RANKS)),
  running: COUNT,
  folded: boolean,
  match: TEXT,
  runtime: boolean,
  links: boolean,
  names: COUNT,
  service: TEXT,
  after: COUNT,
  follow: TEXT,
};

/** Makes the monitor of a node, which does not measure yet. */
export async function openMonitor(parts: MonitorParts): Promise<NodeMonitor> {
  if (!parts.telemetry) return new NodeMonitor(parts);
  const api = await openTelemetry.load();
  const tracing = new api.Tracing(() => parts.log.logger.warn(NO_SDK));
  return new NodeMonitor(parts, tracing, new api.ApiInstruments());
}

/** Switches the measuring of a node on and off, and keeps its results. */
export class NodeMonitor implements MeasurementSink {
  readonly #parts: MonitorParts;
  readonly #observer: ThreadObserver;
  readonly #work: WorkMetrics;
  /** The actors whose calls a tool has asked to see one by one, with `follow` in its query. */
  readonly #following = new FollowedActors();
  /** The latest calls that were recorded for such tools. */
  readonly #followed: Recent<FollowedCall>;
  readonly #exported: Disposable | undefined;
  /** Absent on a simulated clock, where the real process must not show. */
  readonly #loop: LoopWatch | undefined;
  readonly #running: RunningList;
  /** Kept only while reports are asked for. */
  #actors: ActorList | undefined = undefined;
  /**
   * The start of the lease. It has no timer: measurements, delays and reports check for its end.
   */
  #reportedAt = -Infinity;
  #hasMetrics = false;
  /**
   * Recent delays of the event loop, the oldest first. Each is longer than all later ones, so the
   * first that is still shown is the longest.
   */
  #delays: { readonly at: number; readonly delayMs: number }[] = [];

  constructor(parts: MonitorParts, tracing?: Tracing, instruments?: Instruments) {
    const { clock } = parts.node;
    this.#parts = parts;
    this.#observer = new ThreadObserver(clock, this, tracing);
    this.#work = new WorkMetrics(instruments);
    this.#followed = new Recent(FOLLOWED_CALLS, parts.log); // numbered by the log's `cursor`
    this.#loop = clock === systemClock ? parts.node.loop : undefined;
    parts.node.loop.onDelay = (ms) => this.#delayed(ms);
    this.#running = new RunningList(parts.host, () => parts.links());
    this.#exported = instruments?.observe(
      STATE_METRICS,
      () => this.#readState(),
      parts.node.nodeId,
    );
  }

  /** Measures from now until the node ends, so that counters have no gaps. */
  startMetrics(): void {
    if (this.#parts.node.isClosed) return;
    this.#hasMetrics = true;
    this.#update();
  }

  /** The body of `GET /metrics`. */
  scrape(): string {
    this.startMetrics();
    return prometheusText([...this.#work.families, ...this.#readState()]);
  }

  /** @throws {TypeError} The query is malformed. */
  report(query: ReportQuery): NodeReport {
    checkQuery(query);
    const { node, log, observed, host } = this.#parts;
    const { after = 0, follow } = query;
    const now = node.clock.now();
    const { answer, list, isInMemory } = host.service(NodeHolds);
    const { holds, isProcessHeld } = answer;
    if (follow !== undefined) this.#following.follow(follow, now);
    return {
      nodeId: node.nodeId,
      at: node.clock.wallTime(),
      isDraining: node.isDraining,
      ...(holds.length > 0 && { holds }),
      ...(isInMemory && { keepsHoldsInMemory: true }),
      ...(isProcessHeld && { isProcessHeld }),
      ...(list.restore !== undefined && { hasUnfinishedRestore: true }),
      process: this.#loop && { ...processUsage(), loopDelayMs: this.#longestDelay(now) },
      metrics: { ...observed.metrics() },
      links: query.links ? this.#links() : [],
      warnings: log.warnings.after(after),
      warningCount: log.counts.warn + log.counts.error,
      deaths: log.deaths(),
      blocks: log.blocks(),
      ...this.#running.read(query, now),
      deadLetters: log.deadLetters.after(after),
      followed: follow === undefined ? [] : this.#followed.after(after),
      cursor: log.cursor,
      ...this.#renewLease(now).read(query, now),
      ...listServices(readFigures(host.figures), query, host.limits.maxMessageBytes / 8),
    };
  }

  /** Returns `false` if nothing with this id is running. */
  cancel(id: string): boolean {
    return typeof id === "string" && this.#running.cancel(id);
  }

  /** Whether to follow this call. It counts against the sample of its actor. */
  onArrival(callee: Callee): boolean {
    return !this.#following.isEmpty && this.#following.takes(callee, callee.node.clock.now());
  }

  /** @param cell The actor that has handled a call, if that was in this thread. */
  record(measurement: Measurement, now: number, cell?: ActorCell): void {
    if (this.#hasMetrics) this.#work.record(measurement);
    this.#checkLease(now);
    if (this.#actors === undefined || measurement.kind !== "handled") return;
    this.#actors.add(measurement, cell ?? this.#parts.node.cellWithId(measurement.actorId));
    if (measurement.followed !== undefined) this.#followed.add(measurement.followed);
  }

  /**
   * Stops measuring. It is called after the node has closed, which has ended the workers and keeps
   * a late report from measuring again.
   */
  close(): void {
    this.#parts.node.observer = undefined;
    this.#exported?.[Symbol.dispose]();
  }

  #renewLease(now: number): ActorList {
    this.#checkLease(now);
    this.#reportedAt = now;
    this.#actors ??= new ActorList(this.#parts.node);
    const actors = this.#actors;
    this.#update();
    return actors;
  }

  #checkLease(now: number): void {
    if (this.#actors === undefined || now - this.#reportedAt <= REPORT_LEASE_MS) return;
    this.#actors = undefined;
    this.#update();
  }

  /**
   * Installs or removes the observers of all threads. While `onBusy` is set, the loop times all
   * work.
   */
  #update(): void {
    const { node, measureWorkers } = this.#parts;
    const isNeeded = (this.#hasMetrics || this.#actors !== undefined) && !node.isClosed;
    node.loop.onBusy = this.#actors && this.#busy;
    if (isNeeded) node.loop.keepAwake();
    if (isNeeded === (node.observer === this.#observer)) return;
    node.observer = isNeeded ? this.#observer : undefined;
    measureWorkers(isNeeded ? (one) => this.record(one, node.clock.now()) : undefined);
  }

  readonly #busy = (by: Activity, ms: number): void => this.#actors?.addBusy(by, ms);

  /**
   * Called by the periodic timer of `LoopWatch` with its lateness. That timer stops on an idle node
   * unless `keepAwake` is called every few seconds.
   */
  #delayed(delayMs: number): void {
    const at = this.#parts.node.clock.now();
    const longer = this.#delays.filter((one) =>
      one.delayMs > delayMs && at - one.at < DELAY_SHOWN_MS
    );
    this.#delays = [...longer, { at, delayMs }];
    this.#checkLease(at);
    if (this.#hasMetrics || this.#actors !== undefined) this.#loop?.keepAwake();
    if (!this.#hasMetrics) return;
    this.#work.loopDelay.series().add(delayMs / 1_000);
  }

  /**
   * Returns the longest recent delay. The long delays in the node's log (blocks) count too, since
   * they are recorded even before the first report.
   */
  #longestDelay(now: number): number {
    const { log, node: { clock, loop } } = this.#parts;
    const blocks = log.blocks().filter(({ at }) => clock.wallTime() - at < DELAY_SHOWN_MS);
    const measured = this.#delays.find(({ at }) => now - at < DELAY_SHOWN_MS)?.delayMs ?? 0;
    return Math.max(measured, loop.delayMs, ...blocks.map(({ ms }) => ms));
  }

  #links(): LinkReport[] {
    return [...this.#parts.links()].map((link) => {
      const { nodeId, pendingCount: pending, sentBytes, silentMs, isCongested } = link;
      return { nodeId, pending, sentBytes, silentMs, isCongested };
    });
  }

  #readState(): Reading[] {
    const { node, observed, log, host } = this.#parts;
    return readState({
      counters: observed.metrics(),
      classes: classStates(node.cells()),
      members: observed.members(),
      links: this.#links(),
      logged: log.counts,
      held: host.service(NodeHolds).answer,
      usage: this.#loop && processUsage(),
      ...readFigures(host.figures),
    });
  }
}

/**
 * Checks a query, which may come from any node. Unknown fields are ignored.
 *
 * @throws {TypeError} A known field has a wrong value.
 */
function checkQuery(query: ReportQuery): void {
  if (typeof query !== "object" || query === null) {
    throw new TypeError("Cannot make a report: the query is not an object");
  }
  for (const [name, field] of Object.entries(FIELDS)) {
    const value: unknown = Reflect.get(query, name);
    if (value !== undefined) checkOption("the query", name, value, field);
  }
}
