/** The log lines about members: one when a member is gone, one when it is back. */

import type { NodeId } from "../../address.ts";
import type { Logger } from "../../world/logger.ts";
import { isReachable, type MemberRecord } from "../membership/member.ts";
import type { ClusterView } from "./cluster_view.ts";

/** Logs each change once. Its memory is limited by the number of known members. */
export class MemberLog {
  readonly #logger: Logger;
  /** The members that were logged as dead or left. */
  readonly #gone = new Map<NodeId, MemberRecord["status"]>();
  /** The nodes that were logged as impossible to link. */
  readonly #unlinked = new Set<NodeId>();

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  /** A member has died or left. */
  gone(member: MemberRecord): void {
    const { nodeId, status } = member;
    if (this.#gone.get(nodeId) === status) return;
    this.#gone.set(nodeId, status);
    this.#logger.info(status === "left" ? "member has left" : "member is dead", fieldsOf(member));
  }

  /** A node could not be linked; logged again only after it was linked. */
  unlinked(nodeId: NodeId, error: unknown): void {
    if (this.#unlinked.has(nodeId)) return;
    this.#unlinked.add(nodeId);
    this.#logger.debug("a member cannot be linked", { nodeId, error });
  }

  /** A node is linked. */
  linked(nodeId: NodeId): void {
    if (this.#unlinked.size > 0) this.#unlinked.delete(nodeId);
  }

  /** Logs members that are back, and drops those that the view has forgotten. */
  changed(view: ClusterView): void {
    for (const nodeId of this.#gone.keys()) {
      const member = view.member(nodeId);
      if (member !== undefined && !isReachable(member)) continue;
      this.#gone.delete(nodeId);
      if (member !== undefined) this.#logger.info("member is back", fieldsOf(member));
    }
    for (const nodeId of this.#unlinked) {
      if (view.member(nodeId) === undefined) this.#unlinked.delete(nodeId);
    }
  }
}

function fieldsOf({ nodeId, addr, incarnation }: MemberRecord) {
  return { nodeId, addr, incarnation };
}
