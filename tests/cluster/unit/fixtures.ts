/** Members, registry entries and views for the tests of this folder. */

import { GossipView } from "../../../lib/actors/cluster/views/gossip_view.ts";
import type { ClusterMessage } from "../../../lib/actors/cluster/messages.ts";
import type { Member, MemberStatus } from "../../../lib/actors/cluster/membership/member.ts";
import type { RegistryEntry } from "../../../lib/actors/cluster/gossip/owned_names.ts";
import type { ClusterSettings } from "../../../lib/actors/cluster/settings.ts";
import { type Limits, resolveLimits } from "../../../lib/base/limits.ts";
import { seededRandom } from "../../../lib/base/platform/random.ts";
import { DEFAULT_CLUSTER_SETTINGS as SETTINGS } from "../default_settings.ts";

/** The id for a number; like random ids, they differ in their first digits. */
export const id = (n: number): string => n.toString(16).padStart(8, "0").repeat(4);

/** The number for an id. */
export const numberOf = (nodeId: string): number => parseInt(nodeId.slice(0, 8), 16);

/** The member for a number; each has its own address. */
export function member(n: number, status: MemberStatus = "alive", incarnation = 0): Member {
  return { nodeId: id(n), addr: `127.0.0.1:${7_000 + n}`, status, incarnation };
}

/** An entry of an owner; one version always has the same content. */
export function entry(
  owner: number,
  version: number,
  state: "live" | "stopped" = "live",
  path = `actors/a${version}`,
): RegistryEntry {
  return { path, actorId: id(1_000 * owner + version), nodeId: id(owner), version, state };
}

/** How a view differs from the defaults. */
export interface ViewChanges {
  readonly limits?: Partial<Limits>;
  readonly settings?: Partial<ClusterSettings>;
  readonly seed?: number;
}

/** The view of a member, at time 0. */
export function viewOf(n: number, options: ViewChanges = {}): GossipView {
  const { limits, settings, seed = n } = options;
  return new GossipView({
    self: member(n),
    limits: resolveLimits(limits),
    settings: { ...SETTINGS, ...settings },
    random: seededRandom(seed),
    now: 0,
  });
}

/** The messages of one kind among those that a view sends. */
export function sent<K extends ClusterMessage["kind"]>(
  view: GossipView,
  kind: K,
): Extract<ClusterMessage, { kind: K }>[] {
  const messages = view.takeOutgoing().map(({ message }) => message);
  // The filter makes the type true.
  return messages.filter((one) => one.kind === kind) as Extract<ClusterMessage, { kind: K }>[];
}

/** Delivers messages between views until there are none; returns how many there were. */
export function settle(views: readonly GossipView[], now: number, most = 1_000): number {
  let count = 0;
  for (let isBusy = true; isBusy;) {
    isBusy = false;
    for (const from of views) {
      for (const { to, message } of from.takeOutgoing()) {
        if (++count > most) throw new Error(`Cannot settle: more than ${most} messages`);
        isBusy = true;
        views.find(({ self }) => self.nodeId === to)?.receive(from.self.nodeId, message, now);
      }
    }
  }
  return count;
}
