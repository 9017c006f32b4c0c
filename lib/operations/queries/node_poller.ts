/**
 * Polls one node for its diagnostic report, and merges each answer with the earlier ones. A
 * `ClusterPoller`, which feeds the command line and the live page, has one poller for each node.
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

const MAX_LOGGED = 50;
const MAX_FOLLOWED = 200;
/** A node whose reports have no running calls refuses these orders. */
const LATER_SORTS: readonly ReportQuery["sort"][] = ["busy", "streams"];
/**
 * The sort orders that find failing and overloaded actors on a node whose reports have no running
 * calls. Such a node does not put them first.
 */
const TROUBLE_SORTS = ["errors", "mailbox"] as const;

/** A report whose lists continue those before it. A node of version 0.1 fills only a few fields. */
export interface PolledReport extends Partial<Omit<NodeReport, "actors">> {
  readonly actors: readonly ActorRow[];
  /** The cores that the process has used since the report before. */
  readonly cpu?: number | undefined;
}

/** Asks one node for reports, one at a time. */
export class NodePoller {
  /** The last answer. It stays when the node dies: its last warnings may say why. */
  findings: PolledReport | undefined = undefined;
  /** Why the last question got no answer. */
  problem: string | undefined = undefined;
  isAsking = false;
  readonly #system: ActorSystem;
  #canReport = true;

  constructor(system: ActorSystem) {
    this.#system = system;
  }

  /** Never rejects: a failure becomes the {@link NodePoller.problem}. */
  async ask(member: Member, query: ReportQuery, options: CallOptions): Promise<void> {
    this.isAsking = true;
    try {
      const core = await coreOf(this.#system, member.nodeId, options);
      const report = this.#canReport ? await this.#report(core, query) : undefined;
      this.findings = report
        ? continued(this.findings, await withTroubled(core, report, query), member, query)
        : await listed(core, member, query);
      this.problem = undefined;
    } catch (error) {
      this.problem = asError(error).message;
    }
    this.isAsking = false;
  }

  async #report(
    core: ActorProxy<SystemActor>,
    query: ReportQuery,
  ): Promise<NodeReport | undefined> {
    const after = this.findings?.cursor;
    const asked = { ...query, ...(after !== undefined && { after }) };
    try {
      if (!LATER_SORTS.includes(query.sort)) return await core.report(asked);
      if (this.findings?.running !== undefined) return await core.report(asked);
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
async function withTroubled(
  core: ActorProxy<SystemActor>,
  report: NodeReport,
  query: ReportQuery,
): Promise<NodeReport> {
  const { running, actors, matched, cursor: after } = report;
  const isCut = actors.length > 0 && actors.length < matched;
  if (running !== undefined || !isCut || (query.sort ?? "load") !== "load") return report;
  const others = await Promise.all(
    TROUBLE_SORTS.map((sort) => core.report({ ...query, sort, after, links: false })),
  );
  const all = [report, ...others].flatMap((one) => one.actors);
  const distinct = [...new Map(all.map((actor) => [actor.actorId, actor])).values()];
  const load = (actor: ActorReport) => loadOf(actor, actor.inFlight, actor.mailboxDepth);
  distinct.sort((one, other) => load(other) - load(one));
  return { ...report, actors: distinct.slice(0, actors.length) };
}

function continued(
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

async function listed(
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
