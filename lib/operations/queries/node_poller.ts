/**
 * Polls one node for its diagnostic report, and merges each answer with the earlier ones. A
 * `ClusterPoller`, which feeds the `pulsing` command and the dashboard, has one `NodePoller` for
 * each node.
 *
 * The node may run an older release. If it has no method `report`, its metrics and its list of
 * actors are read instead. If its reports have no field `running`, it knows fewer sort orders.
 *
 * @module
 */

import type { CallOptions } from "../../actors/actor/calls/call_options.ts";
import type { ActorProxy } from "../../actors/actor/classes/proxy.ts";
import type { Member } from "../../actors/cluster/membership/member.ts";
import { asError, isPulsingError } from "../../base/errors.ts";
import type { ActorSystem } from "../../actors/system/actor_system.ts";
import { shorten } from "../../actors/system/node_log.ts";
import type { ActorReport, NodeReport, ReportQuery } from "../../actors/system/node_report.ts";
import type { SystemActor } from "../../actors/system/system_actor.ts";
import { loadOf } from "../../actors/system/telemetry/actor_load.ts";
import { type ActorRow, isMatch, sortActors } from "./actor_rows.ts";
import { coreOf } from "./node_lookup.ts";

/** How many warnings, and how many dead letters (undelivered messages), are kept of one node. */
const MAX_LOGGED = 50;
/** How many of the calls are kept that the node has recorded for `ReportQuery.follow`. */
const MAX_FOLLOWED = 200;
/** The sort orders that an older node, whose reports have no running calls, refuses. */
const LATER_SORTS: readonly ReportQuery["sort"][] = ["busy", "streams"];
/**
 * The sort orders that find failing and overloaded actors on a node whose reports have no running
 * calls. Such a node does not put them first.
 */
const ATTENTION_SORTS = ["errors", "mailbox"] as const;

/**
 * A node's report, whose warnings, dead letters and followed calls include those of its earlier
 * reports. A node of version 0.1 fills only a few fields.
 */
export interface PolledReport extends Partial<Omit<NodeReport, "actors">> {
  readonly actors: readonly ActorRow[];
  /** The cores that the process has used since the report before. */
  readonly cpu?: number | undefined;
}

/** Asks one node for reports, one at a time. */
export class NodePoller {
  /** The last answer. It stays when the node dies: its last warnings may say why. */
  lastReport: PolledReport | undefined = undefined;
  /** Why the last request got no answer. */
  problem: string | undefined = undefined;
  isAsking = false;
  readonly #system: ActorSystem;
  /** `false` once the node has turned out to have no method `report`. */
  #canReport = true;

  constructor(system: ActorSystem) {
    this.#system = system;
  }

  /** Never rejects: a failure becomes the {@link NodePoller.problem}. */
  async ask(member: Member, query: ReportQuery, options: CallOptions): Promise<void> {
    this.isAsking = true;
    try {
      const core = await coreOf(this.#system, member.nodeId, options);
      const report = this.#canReport ? await this.#requestReport(core, query) : undefined;
      this.lastReport = report
        ? mergedReport(this.lastReport, await withLoadOrder(core, report, query), member, query)
        : await reportOfOldNode(core, member, query);
      this.problem = undefined;
    } catch (error) {
      this.problem = asError(error).message;
    }
    this.isAsking = false;
  }

  /**
   * Asks the node's system actor (`core`) for a report; `undefined` if it has no such method. The
   * `cursor` of the last report is sent back, so that the node leaves out what it has logged
   * before.
   */
  async #requestReport(
    core: ActorProxy<SystemActor>,
    query: ReportQuery,
  ): Promise<NodeReport | undefined> {
    const after = this.lastReport?.cursor;
    const asked = { ...query, ...(after !== undefined && { after }) };
    try {
      if (!LATER_SORTS.includes(query.sort)) return await core.report(asked);
      if (this.lastReport?.running !== undefined) return await core.report(asked);
      // The node may be too old for this order. An order that all nodes know shows whether it is.
      const report = await core.report({ ...asked, sort: "inFlight" });
      return report.running === undefined ? report : await core.report(asked);
    } catch (error) {
      if (!isPulsingError(error, "method-not-found")) throw error;
      this.#canReport = false;
      return undefined;
    }
  }
}

/** Gives the list of an older node the order by load that newer ones have. */
async function withLoadOrder(
  core: ActorProxy<SystemActor>,
  report: NodeReport,
  query: ReportQuery,
): Promise<NodeReport> {
  const { running, actors, matched, cursor: after } = report;
  const isCut = actors.length > 0 && actors.length < matched;
  if (running !== undefined || !isCut || (query.sort ?? "load") !== "load") return report;
  const others = await Promise.all(
    ATTENTION_SORTS.map((sort) => core.report({ ...query, sort, after, links: false })),
  );
  const all = [report, ...others].flatMap((one) => one.actors);
  const distinct = [...new Map(all.map((actor) => [actor.actorId, actor])).values()];
  const load = (actor: ActorReport) => loadOf(actor, actor.inFlight, actor.mailboxDepth);
  distinct.sort((one, other) => load(other) - load(one));
  return { ...report, actors: distinct.slice(0, actors.length) };
}

function mergedReport(
  before: PolledReport | undefined,
  report: NodeReport,
  { nodeId, addr }: Member,
  query: ReportQuery,
): PolledReport {
  const { warnings = [], deadLetters = [], followed = [], links = [], at = Infinity } = before ??
    {};
  const cpuMs = report.process && before?.process && report.process.cpuMs - before.process.cpuMs;
  return {
    ...report,
    actors: report.actors.map((actor) => ({ ...actor, nodeId, addr })),
    cpu: cpuMs !== undefined && report.at > at ? cpuMs / (report.at - at) : undefined,
    links: query.links ? report.links : links,
    warnings: shorten([...warnings, ...report.warnings], MAX_LOGGED, (one) => one.message),
    deadLetters: [...deadLetters, ...report.deadLetters].slice(-MAX_LOGGED),
    followed: [...followed, ...report.followed].slice(-MAX_FOLLOWED),
  };
}

/** Makes a report for a node that has no method `report`, from its metrics and its actors. */
async function reportOfOldNode(
  core: ActorProxy<SystemActor>,
  { nodeId, addr }: Member,
  query: ReportQuery,
): Promise<PolledReport> {
  const [metrics, all] = await Promise.all([core.metrics(), core.actors()]);
  const rows = all.filter((one) => isMatch(one, query)).map((one) => ({ ...one, nodeId, addr }));
  return {
    metrics,
    matched: rows.length,
    actors: sortActors(rows, query.sort).slice(0, query.actors ?? 0),
  };
}
