/**
 * A system that calls the actors of a cluster without being a member.
 *
 * It has no port, so no actor, bucket, broker or entity is placed on it.
 *
 * @module
 */

import { SYSTEM_ACTOR_PATH } from "../address.ts";
import { memberOf } from "../cluster/membership/member.ts";
import { VisitorView } from "../cluster/views/visitor_view.ts";
import { VisitorPolling } from "../cluster/visitor_polling.ts";
import { isPulsingError } from "../errors.ts";
import { isRejected } from "../link/handshake/handshake_messages.ts";
import { firstRecord } from "../link/handshake/node_record.ts";
import { ActorSystem } from "./actor_system.ts";
import type { NetworkAccess, NetworkParts } from "./network.ts";
import { ClusterNetwork, createAuthentication } from "./network/cluster_network.ts";
import { namedTransport } from "./options/named_transports.ts";
import type { InitOptions } from "./options/init_options.ts";
import { resolveOptions } from "./options/init_option_checks.ts";
import type { SystemOptions } from "./options/system_options.ts";
import { untilAborted } from "./services/waiting.ts";
import { SystemActor } from "./system_actor.ts";

/** A visit in progress. Disposing it shuts its system down. */
export interface Visitor extends AsyncDisposable {
  readonly system: ActorSystem;
  /** Why no member answers; `undefined` while one does. */
  failure(): Error | undefined;
}

/**
 * Links to a cluster through `seeds` or `headAddr`. Seeds also find a cluster that has a head.
 *
 * @throws {PulsingRuntimeError} kind `"join-failed"`.
 */
export async function visit(given: InitOptions, signal: AbortSignal): Promise<Visitor> {
  // The options of a member are checked in the same way, but a member needs an address.
  const options = {
    ...resolveOptions({ ...given, addr: "127.0.0.1:0" }),
    addr: undefined,
    isVisitor: true,
  };
  const { transport: named = "tcp", passphrase } = options;
  const transport = typeof named === "string" ? namedTransport(named) : named;
  const authentication = passphrase === undefined
    ? undefined
    : await createAuthentication(passphrase, options, transport);
  try {
    return await begin(options, { transport, authentication }, signal);
  } catch (error) {
    if (!dialFailures(error).some(wantsFollower)) throw error;
    return await begin({ ...options, role: "follower" }, { transport, authentication }, signal);
  }
}

/** The error of each address, if `error` says that none led to the cluster. */
export function dialFailures(error: unknown): readonly unknown[] {
  const cause = isPulsingError(error, "join-failed") ? error.cause : undefined;
  return cause instanceof AggregateError ? cause.errors : [];
}

/** Whether the cluster refused the visitor because it has a head. Only the message says so. */
function wantsFollower(error: unknown): boolean {
  return isRejected(error, "cluster") && String(error).endsWith("by a head");
}

async function begin(
  options: SystemOptions,
  access: NetworkAccess,
  signal: AbortSignal,
): Promise<Visitor> {
  const ended = new AbortController();
  const made = Promise.withResolvers<VisitorPolling>();
  const system = new ActorSystem(options, (parts) => {
    const [network, contact] = visitingNetwork(parts, access, ended.signal);
    made.resolve(contact);
    return network;
  }, () => ended.abort());
  const contact = await made.promise;
  try {
    await untilAborted(contact.begin(options.joinTimeoutMs), signal);
  } catch (error) {
    await system.shutdown();
    throw error;
  }
  return { system, failure: () => contact.failure, [Symbol.asyncDispose]: () => system.shutdown() };
}

function visitingNetwork(
  parts: NetworkParts,
  access: NetworkAccess,
  signal: AbortSignal,
): [ClusterNetwork, VisitorPolling] {
  const { node, refs, options: { limits, gossip: settings, random, seeds, headAddr } } = parts;
  const self = memberOf(firstRecord(node.nodeId, undefined), "alive");
  const view = new VisitorView({ self, limits, settings, random, now: node.clock.now() });
  const network = new ClusterNetwork(parts, access, () => view);
  const { links, cluster } = network;
  const contact = new VisitorPolling({
    ...{ node, links, random, cluster, view, signal },
    seeds: headAddr === undefined ? seeds : [headAddr],
    membersOf({ nodeId, peer }, signal) {
      const core = { actorId: nodeId, nodeId, path: SYSTEM_ACTOR_PATH, address: peer.addr };
      const ref = refs.refTo({ ...core, className: undefined });
      return ref.asType(SystemActor).$with({ signal }).members();
    },
  });
  return [network, contact];
}
