/**
 * Builds the parts of an actor system and wires them together: its local actors, network, name
 * resolution, placement and services. Each `ActorSystem` has one set of them.
 */

import { withDefaultTimeout } from "../actor/calls/call_options.ts";
import { ClassBody } from "../actor/cell/actor_body.ts";
import { ActorCell } from "../actor/cell/actor_cell.ts";
import type { Block } from "../actor/loop_watch.ts";
import type { WithTimeout } from "../actor/cell/cell_node.ts";
import { methodsOf } from "../actor/classes/methods.ts";
import { currentEnvelope } from "../actor/current_call.ts";
import { lookupPath, SYSTEM_ACTOR_PATH } from "../../base/address.ts";
import { randomId } from "../../base/platform/random.ts";
import { RateLimitedWarnings } from "../../base/platform/rate_limited_warnings.ts";
import { RemoteWatches } from "../link/remote_watches.ts";
import { Ending } from "../placement/ending.ts";
import { type MakeNetwork, type Network, RemoteTargetHost } from "../node/network/network.ts";
import { LocalNode } from "../node/local_node.ts";
import type { SystemOptions } from "../node/settings/system_options.ts";
import { RefTable } from "../node/ref_table.ts";
import { isRuntimeActor, isRuntimeClass } from "../node/services/runtime_actor_marks.ts";
import { type HostedSystem, ServiceHost } from "../node/services/service_host.ts";
import { Placement, spawnRequested } from "../placement/placement.ts";
import { Resolver } from "../names/resolver.ts";
import { Spawning } from "../placement/spawning.ts";
import { type ObservedNode, SystemActor } from "./system_actor.ts";
import { UniqueNameResponder } from "../placement/unique/unique_name_responder.ts";
import type { OtherThreads } from "../placement/workers/other_threads.ts";
import { LateModule } from "../../base/platform/late_module.ts";
import { inRoom } from "../../base/platform/logger.ts";
import type { NodeLog } from "../node/node_log.ts";
import { statusOf } from "../node/node_report.ts";
import type { NodeMonitor } from "../telemetry/node_monitor.ts";

/** The code of reports, metrics and traces. */
const monitorCode = new LateModule(
  () => import("../telemetry/node_monitor.ts"),
  "in simulations too",
);

const duplicateCode = new LateModule(
  () => import("../placement/unique/duplicate_watch.ts"),
  "in simulations too",
);

/** The code of `hold` and `resume`. */
export const holdCode: LateModule<typeof import("../holds/holding.ts")> = new LateModule(
  () => import("../holds/holding.ts"),
  "in simulations too",
);

const NOT_FOUND_BY_OTHERS = "no other node finds this object, since its node is a visitor: " +
  'pass "addr" to init, or "public: false" if only this node needs the name';

/** What a node is made from. */
export interface NodePlan<N extends Network> {
  readonly options: SystemOptions;
  /** The node's options: `options` in the node's own thread, and absent in a worker thread. */
  readonly nodeOptions?: SystemOptions | undefined;
  readonly network: MakeNetwork<N>;
  /**
   * The node's other threads: its workers, or in a worker the main thread. Only in a worker does it
   * have a `nodeId`.
   */
  readonly threads: OtherThreads;
  readonly log: NodeLog;
  /** The system that actors see in their context. */
  readonly system: HostedSystem;
}

/**
 * Makes the parts of a node, once in each of its threads. None of them listens or dials yet.
 *
 * The parts need each other in circles. So a part gets those that are made after it through
 * callbacks, such as `() => this.links`, which it must not call while it is being made.
 */
export class NodeParts<N extends Network = Network> {
  /** The actors of this thread. */
  readonly node: LocalNode;
  readonly spawning: Spawning;
  /** Turns references into records for messages, and back. */
  readonly refs: RefTable;
  /** The watches on actors of other nodes. */
  readonly watches: RemoteWatches;
  readonly network: N;
  readonly links: N["links"];
  readonly cluster: N["cluster"];
  readonly resolver: Resolver;
  /** Stops and kills actors. */
  readonly ending: Ending;
  readonly placement: Placement;
  /** What queues, topics and entities use of the system. */
  readonly services: ServiceHost;
  /** The node as its system actor, `system/core`, sees it. */
  readonly #observed: ObservedNode;
  readonly #plan: NodePlan<N>;
  #monitor: Promise<NodeMonitor> | undefined = undefined;

  constructor(plan: NodePlan<N>) {
    this.#plan = plan;
    const { options, nodeOptions, network, threads, system } = plan;
    const node = this.#localNode(plan);
    this.node = node;
    const spawning = new Spawning(node);
    this.spawning = spawning;
    this.#observed = this.#observe(threads);
    const watches = new RemoteWatches({
      links: () => this.links,
      standing: (nodeId) => this.cluster.standing(nodeId),
    });
    this.watches = watches;
    const side = new RemoteTargetHost(node, watches, () => this.links);
    const refs = new RefTable(
      node,
      () => threads.remoteTargetNode(side),
      (actor) => threads.targetOf(actor),
    );
    this.refs = refs;
    const scrape = async () => (await this.monitor()).scrape();
    this.network = network({ options, node, refs, watches, threads, scrape, log: plan.log });
    const { links, cluster } = this.network;
    this.links = links;
    this.cluster = cluster;
    const { random, logger, storage, isHeld } = options;
    const nodeEvents = (signal: AbortSignal) => this.resolver.nodeEvents(signal);
    const parts = { system, node, refs, cluster, random, logger, storage, nodeOptions, nodeEvents };
    const host = new ServiceHost({ ...parts, isHeld });
    this.services = host;
    const resolver = new Resolver(node, refs, cluster, threads);
    this.resolver = resolver;
    const ending = new Ending({ node, cluster, links, threads, resolver, ended: host.ended });
    this.ending = ending;
    threads.open({ node, refs, spawning, cluster, links, options, ending, host });
    this.placement = new Placement({ node, spawning, threads, resolver, cluster }, system);
  }

  /**
   * Returns the monitor, which makes the node's reports and metrics. It is loaded at its first use.
   * With `telemetry`, that is the start of the node, which fails if the monitor does not open.
   */
  async monitor(): Promise<NodeMonitor> {
    const { log, threads, options: { telemetry } } = this.#plan;
    const { openMonitor } = await monitorCode.load();
    this.#monitor ??= openMonitor({
      node: this.node,
      host: this.services,
      log,
      telemetry,
      observed: this.#observed,
      links: () => this.links.all,
      measureWorkers: (record) => threads.measure?.(record),
    });
    return await this.#monitor;
  }

  /**
   * Ends the monitor, if there is one. The caller of `monitor` has got a failure to open it. One
   * that is made after the node has closed measures nothing.
   */
  closeMonitor(): Promise<void> | undefined {
    return this.#monitor?.then((monitor) => monitor.close(), () => {});
  }

  #localNode({ options, threads, system, log }: NodePlan<N>): LocalNode {
    const { clock, logger, limits, random, zeroCopy, isolate, callTimeoutMs } = options;
    // No other node learns a visitor's names. Only the main thread warns of that, since the names
    // of the workers' actors are registered there too.
    const unheard = options.isVisitor && threads.nodeId === undefined
      ? new RateLimitedWarnings(clock, logger)
      : undefined;
    return new LocalNode({
      nodeId: threads.nodeId ?? randomId(random),
      clock,
      logger: inRoom(logger, "actor"),
      onDeadLetter: (letter) => log.addDeadLetter(letter),
      ...(threads.nodeId === undefined && { onBlock: (block) => noteBlock(log, block) }),
      limits,
      random,
      system,
      ...(threads.newId !== undefined && { newId: threads.newId }),
      ...(threads.reserve !== undefined && { reserve: threads.reserve }),
      onUnused: (actorId) => threads.onUnused(actorId),
      onNamed: (cell, metadata) => {
        if (unheard !== undefined && !isRuntimeActor(cell)) {
          unheard.warn("name", NOT_FOUND_BY_OTHERS, { actor: cell.path });
        }
        return threads.onNamed(cell, metadata);
      },
      onReleased: (cell) => threads.onReleased(cell),
      onLocalChange: (path) => this.cluster.changedLocally(path),
      terminate: (target, mode, wait) => this.ending.endTarget(target, mode, wait),
      isRuntimeActor,
      spawnChild: (parent, actor, options) => this.spawning.child(parent, actor, options),
      ...(threads.nodeId === undefined && { systemActor: () => this.#systemActor() }),
      zeroCopy,
      withTimeout: callTimeoutMs === undefined ? undefined : defaultTimeout(callTimeoutMs),
      ...(isolate === "clone" && { clone: (value, role) => this.refs.copy(value, role) }),
    });
  }

  /**
   * Makes what the system actor needs of its node. The uptime begins here. Only `node` and
   * `spawning` exist yet, so the other parts are read at their use.
   */
  #observe(threads: OtherThreads): ObservedNode {
    const { node, spawning } = this;
    const names = new UniqueNameResponder(node, () => this.cluster, (path, actorId) => {
      duplicateCode.load().then(
        ({ DuplicateWatch }) => this.services.service(DuplicateWatch).add(path, actorId),
        (error) => node.logger.warn("a unique actor is not watched for duplicates", { error }),
      );
    });
    const { nodeId, clock } = node;
    const startedAt = clock.now();
    return {
      nodeId,
      get address() {
        return node.address;
      },
      wallTimeMs: () => clock.wallTime(),
      metrics: () => ({
        actors: node.size,
        get inFlight() { // read only for those who ask for it
          return node.inFlight;
        },
        messagesTotal: node.counters.messages,
        actorsCreated: node.counters.spawned,
        actorsStopped: node.counters.ended,
        restarts: node.counters.restarts,
        deadLetters: node.deadLetters.count,
        ...threads.counts,
        ...node.bytes,
        uptimeMs: clock.now() - startedAt,
      }),
      actors: () => [...node.cells()].map((cell) => statusOf(cell, clock.now())),
      find: (name) => node.cellAt(lookupPath(name))?.ref,
      members: () => this.cluster.members(),
      has: async (actorId) => node.cellWithId(actorId) !== undefined || await threads.has(actorId),
      end: (actorId, mode) => this.ending.endOwn(actorId, mode),
      changeHolds: async (change) =>
        await (await holdCode.load()).changeOwnHolds(this.services, change),
      nameState: (name) => names.stateOf(name),
      contestName: (name) => names.contest(name),
      lockName: (name, signal) => names.lock(name, signal),
      report: async (query) => (await this.monitor()).report(query),
      cancel: async (id) => (await this.monitor()).cancel(id),
      spawn: (request) => spawnRequested({ node, spawning, threads }, request),
    };
  }

  #systemActor(): ClassBody {
    // It is not sequential, so a slow spawn does not hold up other requests.
    return new ClassBody(new SystemActor(this.#observed), methodsOf(SystemActor), false);
  }
}

/**
 * Returns a function that applies the default timeout. Calls to the runtime's own actors, such as
 * those of queues, get none, since they may last as long as a reader waits.
 */
function defaultTimeout(timeoutMs: number): WithTimeout {
  return ({ path, className }, options) => {
    const isOfRuntime = path === SYSTEM_ACTOR_PATH ||
      (className !== undefined && isRuntimeClass(className));
    return isOfRuntime ? options : withDefaultTimeout(options, timeoutMs, currentEnvelope());
  };
}

/**
 * Logs that the event loop was blocked. Unless `isCertain`, the actor in `by` is only a guess. The
 * runtime's own actors are always active, so they are named only if they are the certain cause.
 */
function noteBlock(log: NodeLog, { ms, by, isCertain, cpuMs }: Block): void {
  const isOfRuntime = by?.cell instanceof ActorCell && isRuntimeActor(by.cell);
  const named = isOfRuntime && !isCertain ? undefined : by;
  const block = { ms: Math.round(ms), actor: named?.cell?.label, method: named?.method, isCertain };
  log.addBlock(cpuMs === undefined ? block : { ...block, cpuMs }, isOfRuntime ? "runtime" : "user");
}
