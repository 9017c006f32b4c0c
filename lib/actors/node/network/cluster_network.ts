/**
 * The networking of a member or a visitor: its port, its links to other nodes, and its view of the
 * cluster.
 *
 * A system calls `listen`, then `join`, and at its shutdown `leaveMeetingPoint` and `close`. The
 * shutdown may begin while it still joins. The options were checked, so they name no two ways of
 * joining that contradict each other: a node has a `meetingPoint` or `discovery`, never both.
 *
 * Only a signal that ends the process can begin the shutdown before `listen` has resolved.
 */

import { type NodeId, SYSTEM_ACTOR_PATH } from "../../../base/address.ts";
import { Cluster } from "../../cluster/cluster.ts";
import { addInMemory } from "../../cluster/gossip/loads.ts";
import type { Member } from "../../cluster/membership/member.ts";
import type { Link } from "../../link/link.ts";
import { Links, type LinksHost } from "../../link/links.ts";
import type { Listener, Transport } from "../../../base/contracts/transport.ts";
import {
  type Discovery,
  type MeetingPoint,
  meetingPointOf,
  type Newcomer,
  type NodeDirectory,
} from "../settings/meeting_point.ts";
import type {
  Authentication,
  Network,
  NetworkAccess,
  NetworkParts,
  NodeCluster,
} from "./network.ts";
import {
  answerHttp,
  applicationOf,
  audienceOf,
  type MetricsEndpoint,
  type NodeState,
  type Readiness,
} from "./http_endpoints.ts";
import type { LocalNode } from "../local_node.ts";
import type { RefTable } from "../ref_table.ts";
import type { SystemOptions } from "../settings/system_options.ts";
import { isHidden } from "../../../base/platform/environment.ts";
import { inRoom } from "../../../base/platform/logger.ts";
import type { NodeBasics } from "../../actor/cell/cell_node.ts";
import { GOODBYE_MS } from "../../../base/fixed_limits.ts";
import { endsWithin } from "../../../base/platform/clock.ts";
import { ipv4Beside } from "../../../base/platform/network_interfaces.ts";
import { RateLimitedWarnings } from "../../../base/platform/rate_limited_warnings.ts";
import { VERSION } from "../../../base/version.ts";
import {
  loadCryptography,
  makeSecret,
  makeSecretInBackground,
} from "../../link/handshake/passphrase_proofs.ts";
import { HandshakeRejected, type Introduction } from "../../link/handshake/handshake_messages.ts";
import { NodeCertificates } from "../../link/handshake/node_certificates.ts";
import { OwnAddress } from "../../link/handshake/peer_address.ts";
import { SlabPool } from "../../link/frames/slab_pool.ts";
import { PeerWithoutPassphraseError } from "../../../base/contracts/tls_credentials.ts";
import { isPulsingError, PulsingRuntimeError } from "../../../base/errors.ts";

/** The environment variables without which a node that listens may not find its cluster. */
const VARIABLES = ["ADVERTISE", "SEEDS", "DISCOVERY"];

/** Listens, joins, and keeps the node linked to the other members. */
export class ClusterNetwork implements Network {
  readonly node: LocalNode;
  /** What the links use of the node. */
  readonly host: LinksHost;
  readonly links: Links;
  readonly cluster: Cluster;
  readonly #options: SystemOptions;
  readonly #refs: RefTable;
  readonly #metrics: MetricsEndpoint;
  readonly #isThroughStorage: boolean;
  #listener: Listener | undefined = undefined;
  /** The node's visit to its meeting point. `ended` aborts a join that is still going on. */
  #meeting: { ended: AbortController; joined: Promise<AsyncDisposable> } | undefined = undefined;

  constructor(parts: NetworkParts, access: NetworkAccess) {
    const { options, node, watches, threads: { view } } = parts;
    this.#refs = parts.refs;
    this.node = node;
    this.#options = options;
    this.#isThroughStorage = access.isThroughStorage === true;
    const { metricsToken: token } = options;
    this.#metrics = { token, audience: audienceOf(options), scrape: parts.scrape };
    this.host = linksHost(parts, access, () => this.cluster);
    this.links = new Links(this.host);
    this.cluster = new Cluster({
      node: clusterNode(node),
      links: this.links,
      random: options.random,
      settings: options.gossip,
      traits: options.traits,
      isVisitor: options.isVisitor,
      actors: () => node.size,
      inMemory: () => addInMemory([...node.inMemory].map((count) => count())),
      deaths: parts.log,
      onGone: (nodeId) => watches.nodeGone(nodeId),
      ...(options.role !== undefined && { role: options.role }),
      ...(view !== undefined && { view }),
    });
  }

  async listen(readiness: () => Readiness): Promise<void> {
    const { addr, advertise, limits, http, environment, logger } = this.#options;
    if (addr === undefined) return;
    const { node, links, cluster, host: { transport, certificates, warnings } } = this;
    // Create the certificate now, so that a failure fails the start and not the first link.
    if (certificates !== undefined) await certificates.current();
    const listener = await transport.listen({
      address: addr,
      accept: (connection) => links.accept(connection),
      http: (request) =>
        answerHttp(request, { ...this.#state(), readiness: readiness() }, this.#metrics),
      ...(http && { application: applicationOf(http, node.system, this.#options) }),
      isLocalOnly: this.#metrics.audience === "this machine",
      handshakeTimeoutMs: limits.handshakeTimeoutMs,
      onUntrusted: (remoteAddress, fault) => links.refused(remoteAddress, fault),
      onUnserved: (error) => links.unserved(error),
      ...(certificates && { credentials: () => certificates.current() }),
      maxPending: limits.maxHandshakes,
      onCrowded: (limit) =>
        warnings.warn(limit, "a connection was closed to make room", { [limit]: limits[limit] }),
    });
    this.#listener = listener;
    if (VARIABLES.some((name) => isHidden(environment, `PULSING_${name}`))) {
      logger.warn(
        "Deno hides PULSING_* variables, so seeds and other settings in them are ignored: " +
          "run with --allow-env or --allow-env='PULSING_*'",
      );
    }
    node.address = advertise ?? listener.address;
    cluster.start();
  }

  async join(): Promise<void> {
    const { seeds, headAddr, joinTimeoutMs, meetingPoint, discovery } = this.#options;
    const { cluster } = this;
    if (cluster.isVisitor) return await this.#visit();
    if (meetingPoint !== undefined) await this.#meet(meetingPoint);
    else if (headAddr !== undefined) await cluster.joinHead(headAddr, joinTimeoutMs);
    else if (seeds.length > 0) await cluster.join(seeds, joinTimeoutMs, this.#listener?.address);
    if (discovery === undefined) return;
    const point = await this.#directoryIn(discovery);
    // A shutdown that began during the import may have called `leaveMeetingPoint` already.
    if (!this.node.isDraining) await this.#meet(point);
  }

  leaveMeetingPoint(timeoutMs: number): Promise<void> | undefined {
    if (this.#meeting === undefined) return undefined;
    const text = "Cannot meet other nodes: the system is shut down";
    this.#meeting.ended.abort(new PulsingRuntimeError(text, { kind: "shutdown" }));
    return leave(this.#meeting.joined, this.#options, timeoutMs);
  }

  async close(timeoutMs: number): Promise<void> {
    const linksClosed = this.links.close(timeoutMs);
    await this.#listener?.close();
    await linksClosed;
  }

  /** Joins as a visitor: the node learns the cluster from a member, and does not become one. */
  async #visit(): Promise<void> {
    const { seeds, headAddr, discovery, joinTimeoutMs, clock, logger } = this.#options;
    const { nodeId } = this.node;
    const database = discovery && await this.#directoryIn(discovery);
    await this.cluster.visit({
      seeds: headAddr === undefined ? seeds : [headAddr],
      discover: database
        ? (signal) => database.addresses({ nodeId, clock, logger, signal })
        : undefined,
      membersOf: (follower, signal) => this.#membersOf(follower, signal),
    }, joinTimeoutMs);
  }

  /**
   * Opens the directory in which the cluster's nodes list themselves. Nodes that link through the
   * storage get a separate one, since they and the nodes with a port cannot dial each other.
   */
  #directoryIn(discovery: Discovery): Promise<NodeDirectory> {
    const { cluster } = this.#options;
    return meetingPointOf(discovery, this.#isThroughStorage ? `storage:${cluster}` : cluster);
  }

  /** Asks a linked node's system actor, which has the id of its node, for the members. */
  async #membersOf({ nodeId, peer }: Link, signal: AbortSignal): Promise<readonly Member[]> {
    const core = { actorId: nodeId, nodeId, path: SYSTEM_ACTOR_PATH, address: peer.addr };
    const { target } = this.#refs.refTo({ ...core, className: "SystemActor" });
    return await target.ask("members", [], { signal }) as Member[]; // see `SystemActor.members`
  }

  async #meet(point: MeetingPoint): Promise<void> {
    const { clock, logger, random, joinTimeoutMs } = this.#options;
    const { node, links, cluster } = this;
    const { nodeId, address: addr = "" } = node; // set: a meeting point without "addr" is refused
    const ended = new AbortController();
    const newcomer: Newcomer = {
      signal: ended.signal,
      nodeId,
      addr,
      joinTimeoutMs,
      clock,
      logger,
      random,
      members: () => cluster.members(),
      changed: (timeoutMs, signal) => cluster.nextChange(timeoutMs, signal),
      meet: (nodeId, addr) => meetNode(links, nodeId, addr),
    };
    const joined = Promise.try(() => point.join(newcomer));
    this.#meeting = { ended, joined };
    await joined;
    await cluster.learn(joinTimeoutMs); // waits for the members and names that linked nodes know
  }

  /** The state that the HTTP endpoints report. */
  #state(): Omit<NodeState, "readiness"> {
    const { node, cluster } = this;
    const { nodeId, address: addr, size: actors } = node;
    const members = cluster.members().filter(({ status }) => status === "alive").length;
    return { nodeId, addr, actors, members };
  }
}

/** Makes links for a node that only dials. */
export function linksOf(parts: NetworkParts, access: NetworkAccess, cluster: NodeCluster): Links {
  return new Links(linksHost(parts, access, () => cluster));
}

/** Returns the node as the cluster sees it, with a logger for the cluster's entries. */
function clusterNode(node: LocalNode): NodeBasics {
  const { nodeId, clock, limits, random } = node;
  return {
    nodeId,
    clock,
    limits,
    random,
    logger: inRoom(node.logger, "cluster"),
    get address() {
      return node.address;
    },
  };
}

/**
 * The adapter through which links use the rest of the node: they look up actors in it, report
 * connections and gossip to the cluster, and get what the node says of itself in a handshake.
 *
 * @param cluster A function, because the cluster is made after the links.
 */
function linksHost(
  { options, node, refs, watches, threads }: NetworkParts,
  { transport, authentication }: NetworkAccess,
  cluster: () => NodeCluster,
): LinksHost {
  const { streamWindowItems: items, streamWindowBytes: bytes } = node.limits;
  const logger = inRoom(node.logger, "link");
  const warnings = new RateLimitedWarnings(node.clock, logger);
  const ownAddress = new OwnAddress(logger, ipv4Beside);
  return {
    nodeId: node.nodeId,
    clock: node.clock,
    logger,
    warnings,
    limits: node.limits,
    random: node.random,
    deadLetters: node.deadLetters,
    lostTells: node.lostTells,
    proofs: authentication?.proofs,
    certificates: authentication?.certificatesOf(node.nodeId),
    slabs: new SlabPool(node.limits),
    zeroCopy: node.zeroCopy,
    sendsStacks: options.sendStacks,
    counters: node.bytes,
    transport,
    isVisitor: options.isVisitor,
    hasLoopbackDefaults: options.hasLoopbackDefaults,
    copy: (message) => refs.copy(message),
    cellWithId: (actorId) => node.cellWithId(actorId) ?? threads.addressee(actorId),
    endOf: (actorId) => node.endOf(actorId),
    attachRef: (record) => refs.attach(record),
    detachRef: (value) => refs.detach(value),
    introduce: () => ({
      cluster: options.cluster,
      ...cluster().ownRecord,
      release: VERSION,
      window: { items, bytes },
      maxMessageBytes: node.limits.maxMessageBytes,
      maxHeldBytes: node.limits.maxHeldBytes,
      mailboxCapacity: node.limits.mailboxCapacity,
      isOnlyLink: false,
      ...roleOf(cluster()),
    }),
    judge: (theirs) => cluster().judge(theirs),
    // A peer takes this node for dead, so the node tells the cluster that it is alive.
    onDeclaredDead: (incarnation) => cluster().refute(incarnation),
    // A node that listens on all interfaces learns its host from how its peers see it.
    onSeenAs: (host) => {
      const address = ownAddress.seenAs(host, node.address);
      if (address === undefined) return;
      node.address = address;
      cluster().updateRecord({ addr: address });
    },
    standing: (nodeId) => cluster().standing(nodeId),
    addressOf: (nodeId) => cluster().addressOf(nodeId),
    onDialFailed: (nodeId, error) => cluster().dialFailed(nodeId, error),
    onUp: (link) => {
      cluster().linkUp(link);
      watches.linkUp(link);
    },
    onDown: (link, error) => {
      cluster().linkDown(link, error);
      watches.linkDown(link, error);
    },
    onTerminated: (link, end) => watches.terminated(link.nodeId, end),
    onUnwatched: (link, actorId) => {
      if (!watches.refused(link, actorId)) return;
      const text = "watch refused: the other node's limit of watches is reached";
      warnings.warn("watch refused there", text, { nodeId: link.nodeId, actorId });
    },
    onClosing: (nodeId) => {
      node.closingNodes.add(nodeId);
      const flushed = threads.links.map((link) => link.flush(nodeId));
      if (flushed.length === 0) return undefined;
      // A worker may compute for long. The other node must get its answer before it gives up.
      return endsWithin(node.clock, Promise.all(flushed), GOODBYE_MS / 2);
    },
    onControl: (link, message) => cluster().receive(link, message),
  };
}

function roleOf({ role }: NodeCluster): Pick<Introduction, "role"> {
  return role === undefined ? {} : { role };
}

/** Disposes what a meeting point has returned. A failure or a timeout is only logged. */
async function leave(
  joined: Promise<AsyncDisposable>,
  { clock, logger }: SystemOptions,
  timeoutMs: number,
): Promise<void> {
  const warn = (error: unknown) => logger.warn("could not leave the meeting point", { error });
  // If the join has failed, its caller has got the error.
  const left = joined.then((place) => place?.[Symbol.asyncDispose](), () => {}).catch(warn);
  if (!await endsWithin(clock, left, timeoutMs)) warn(`no answer within ${timeoutMs} ms`);
}

/**
 * Implements {@link Newcomer.meet}. A handshake that fails without a refusal from the peer is
 * reported as an unreachable node: another program is taken to have its address.
 */
async function meetNode(links: Links, nodeId: NodeId, address: string): Promise<void> {
  try {
    await links.probe(nodeId, address);
  } catch (error) {
    const isRefusal = error instanceof HandshakeRejected ||
      error instanceof PeerWithoutPassphraseError;
    if (isRefusal || !isPulsingError(error, "handshake-failed")) throw error;
    throw new PulsingRuntimeError(
      `Cannot meet node ${nodeId}: another program now listens at ${address}`,
      { kind: "node-unreachable", retryable: true, nodeId, address, cause: error },
    );
  }
}

/** Derives the keys of a passphrase, and loads the code that makes certificates meanwhile. */
export async function createAuthentication(
  passphrase: string,
  { acceptedPassphrase, cluster, clock, logger }: SystemOptions,
  transport: Pick<Transport, "loadCertifier">,
): Promise<Authentication> {
  const accepted = acceptedPassphrase === undefined ? [] : [acceptedPassphrase];
  const passphrases = { passphrase, accepted, cluster };
  if (transport.loadCertifier === undefined) {
    const { proofs } = await makeSecret(passphrases);
    return { proofs, certificatesOf: () => undefined };
  }
  // The key is derived on another thread. That starts first, since loading code blocks this one.
  await loadCryptography();
  const deriving = makeSecretInBackground(passphrases);
  const [secret, certify] = await Promise.all([deriving, transport.loadCertifier()]);
  const { proofs, ...seeds } = secret;
  const certificatesOf = (nodeId: NodeId) =>
    new NodeCertificates({ nodeId, clock, logger, certify, ...seeds });
  return { proofs, certificatesOf };
}
