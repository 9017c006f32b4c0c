/**
 * The network of a system that has no address and names no cluster to use. It stands in for gossip
 * and links, so that such a system does not load their code at its start.
 *
 * The node is the only member, and its names are the only names. It can still get a reference to an
 * actor of another node, in a copied message or through a worker. Its links are made when it first
 * uses one.
 */

import type { MessageKind } from "../../actor/calls/envelope.ts";
import type { ActorPath, NodeId } from "../../../base/address.ts";
import { PulsingRuntimeError } from "../../../base/errors.ts";
import type { Limits } from "../../../base/limits.ts";
import { Dials } from "../../link/dialling/dials.ts";
import type { Link } from "../../link/link.ts";
import type { Links } from "../../link/links.ts";
import type { LateModule } from "../../../base/platform/late_module.ts";
import type { Network, NetworkAccess, NetworkParts, NodeCluster, NodeLinks } from "./network.ts";
import type { CellNode } from "../../actor/cell/cell_node.ts";
import type { Metadata } from "../../actor/metadata.ts";
import {
  type ChangeListener,
  ChangeNotifier,
  type WaitLimit,
} from "../../cluster/change_notifier.ts";
import type { RegistryEntry } from "../../cluster/gossip/owned_names.ts";
import { memberOf, type MemberRecord } from "../../cluster/membership/member.ts";
import { type NamedCell, NameLookup } from "../../cluster/name_lookup.ts";
import { firstRecord, type NodeRecord, type NodeTraits } from "../../link/handshake/node_record.ts";
import type { NodeStanding } from "../../link/remote_watches.ts";

type LinkCode = typeof import("./cluster_network.ts");

/** A network that neither listens nor joins, and dials only when a reference needs a link. */
export class LoneNetwork implements Network {
  readonly cluster: LoneCluster;
  readonly links: LateLinks;

  constructor(parts: NetworkParts, access: NetworkAccess, code: LateModule<LinkCode>) {
    this.cluster = new LoneCluster(
      parts.node,
      parts.options.traits,
      (link) => this.links.down(link),
    );
    this.links = new LateLinks(parts, code, ({ linksOf }) => linksOf(parts, access, this.cluster));
  }

  listen(): undefined {}

  join(): undefined {}

  leaveMeetingPoint(): undefined {}

  close(timeoutMs: number): Promise<void> {
    return this.links.close(timeoutMs);
  }
}

/** Stands in for {@link Links}, and makes them at the first dial. */
class LateLinks implements NodeLinks {
  readonly limits: Limits;
  readonly copy: (message: unknown) => unknown;
  readonly #code: LateModule<LinkCode>;
  readonly #make: (code: LinkCode) => Links;
  /**
   * Dials that began before the links existed. They keep their messages ordered and bounded. A dial
   * is listed until it has failed, or the messages that wait for it have resumed.
   */
  readonly #firstDials: Dials;
  #links: Links | undefined = undefined;
  #isClosed = false;

  constructor(
    { node, refs }: NetworkParts,
    code: LateModule<LinkCode>,
    make: (code: LinkCode) => Links,
  ) {
    this.limits = node.limits;
    this.copy = (message) => refs.copy(message);
    this.#code = code;
    this.#make = make;
    this.#firstDials = new Dials(node.limits);
  }

  get all(): readonly Link[] {
    return this.#links?.all ?? [];
  }

  get(nodeId: NodeId): Link | undefined {
    return this.#links?.get(nodeId);
  }

  /** Prefers a first dial to the links, so that no message overtakes those that wait for it. */
  open(nodeId: NodeId, address: string | undefined): Link | Promise<Link> {
    return this.#firstDials.get(nodeId) ?? this.#links?.open(nodeId, address) ??
      this.#firstDials.begin(nodeId, () => this.#makeAndOpen(nodeId, address));
  }

  waitForDial(nodeId: NodeId, kind: MessageKind): void {
    if (this.#firstDials.get(nodeId) !== undefined) this.#firstDials.wait(nodeId, kind);
    else this.#links?.waitForDial(nodeId, kind);
  }

  async refuseTells(): Promise<readonly NodeId[]> {
    return await this.#links?.refuseTells() ?? [];
  }

  down(link: Link): void {
    this.#links?.down(link);
  }

  async close(timeoutMs: number): Promise<void> {
    this.#isClosed = true;
    await this.#links?.close(timeoutMs);
  }

  async #makeAndOpen(nodeId: NodeId, address: string | undefined): Promise<Link> {
    const code = await this.#code.load();
    if (this.#isClosed) {
      const text = "Cannot link to another node: this one is shut down";
      throw new PulsingRuntimeError(text, { kind: "shutdown" });
    }
    this.#links ??= this.#make(code);
    return await this.#links.open(nodeId, address);
  }
}

/**
 * A cluster of one node. The methods have the same meaning as those of `Cluster`. The `revision`
 * rises with every change of the names or of the node's status, so that callers know when to look.
 */
class LoneCluster implements NodeCluster {
  readonly role: undefined = undefined;
  readonly isVisitor = false;
  readonly polling: undefined = undefined;
  readonly names: NameLookup;
  readonly ownRecord: NodeRecord;
  readonly linkDown: (link: Link) => void;
  readonly #entries = new Map<ActorPath, RegistryEntry>();
  readonly #changes: ChangeNotifier;
  readonly #left = new AbortController();
  #members: readonly [MemberRecord];
  #revision = 0;

  /** @param linkDown Called when a link that the node has dialled has ended. */
  constructor({ nodeId, clock }: CellNode, traits: NodeTraits, linkDown: (link: Link) => void) {
    this.ownRecord = firstRecord(nodeId, undefined, traits);
    this.linkDown = linkDown;
    this.#members = [memberOf(this.ownRecord, "alive")];
    this.#changes = new ChangeNotifier(clock);
    this.names = new NameLookup({ signal: this.#left.signal, view: () => this });
  }

  get revision(): number {
    return this.#revision;
  }

  onChange(listener: ChangeListener, path?: ActorPath): () => void {
    return this.#changes.listen(listener, path);
  }

  until(
    check: () => boolean,
    limit: WaitLimit,
    signal?: AbortSignal,
    path?: ActorPath,
  ): Promise<boolean> {
    return this.#changes.until(check, limit, signal, path);
  }

  changedLocally(path?: ActorPath): void {
    this.#revision++;
    this.#changes.notify(path === undefined ? undefined : [path]);
  }

  members(): readonly MemberRecord[] {
    return this.#members;
  }

  member(nodeId: NodeId): MemberRecord | undefined {
    return nodeId === this.ownRecord.nodeId ? this.#members[0] : undefined;
  }

  reachable(): readonly MemberRecord[] {
    return this.#members.filter(({ status }) => status === "alive");
  }

  isAlive(nodeId: NodeId): boolean {
    return this.member(nodeId)?.status === "alive";
  }

  isDraining(nodeId: NodeId): boolean {
    return this.member(nodeId)?.isDraining === true;
  }

  standing(nodeId: NodeId): NodeStanding {
    if (this.member(nodeId) === undefined) return "unknown";
    return this.isAlive(nodeId) ? "member" : "gone";
  }

  entries(): readonly RegistryEntry[] {
    return [...this.#entries.values()];
  }

  instances(path: ActorPath): readonly RegistryEntry[] {
    const entry = this.#entries.get(path);
    return entry === undefined ? [] : [entry];
  }

  entriesOf(path: ActorPath): readonly RegistryEntry[] {
    return this.instances(path);
  }

  register({ path, actorId, nodeId, className }: NamedCell, metadata: Metadata): void {
    if (path === undefined) return;
    this.#entries.set(path, {
      path,
      actorId,
      nodeId,
      version: this.#revision + 1,
      state: "live",
      ...(className !== undefined && { className }),
      ...(Object.keys(metadata).length > 0 && { metadata }),
    });
    this.changedLocally(path);
  }

  unregister({ path, actorId }: NamedCell): void {
    if (path === undefined || this.#entries.get(path)?.actorId !== actorId) return;
    this.#entries.delete(path);
    this.changedLocally(path);
  }

  /** Keeps the names: a node withdraws them only from other nodes. */
  drain(): void {
    const [self] = this.#members;
    this.#members = [{ ...self, isDraining: true, incarnation: self.incarnation + 1 }];
    this.changedLocally();
  }

  leave(): void {
    const text = "Cannot go on: the system is shut down";
    this.#left.abort(new PulsingRuntimeError(text, { kind: "shutdown" }));
    this.#members = [{ ...this.#members[0], status: "left" }];
    this.#entries.clear();
    this.changedLocally();
  }

  // The remaining methods concern other members. Dialling a node does not make it a member.

  actorsOf(): number {
    return 0;
  }

  askFor(): Promise<void> {
    return Promise.resolve();
  }

  addressOf(): undefined {}

  entryWithId(): undefined {}

  judge(): undefined {}

  refute(): void {}

  updateRecord(): void {}

  dialFailed(): void {}

  linkUp(): void {}

  receive(): void {}
}
