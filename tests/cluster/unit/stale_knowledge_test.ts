/** What a node tells others after a long pause. */

import assert from "node:assert/strict";
import { GossipView } from "../../../lib/actors/cluster/views/gossip_view.ts";
import type { ClusterMessage } from "../../../lib/actors/cluster/messages.ts";
import type { Member } from "../../../lib/actors/cluster/membership/member.ts";
import { DEFAULT_LIMITS } from "../../../lib/base/limits.ts";
import { seededRandom } from "../../../lib/base/platform/random.ts";
import { test } from "../../harness.ts";
import { DEFAULT_CLUSTER_SETTINGS } from "../default_settings.ts";

const { deadMemberRetentionMs } = DEFAULT_CLUSTER_SETTINGS;

const memberOf = (digit: string): Member => {
  return { nodeId: digit.repeat(32), addr: `node-${digit}:7000`, status: "alive", incarnation: 0 };
};
const [self, gone, witness] = [memberOf("a"), memberOf("b"), memberOf("c")] as const;

/** A view that knows two others and was then paused for a time. */
function afterPause(ms: number): GossipView {
  const view = new GossipView({
    self,
    limits: DEFAULT_LIMITS,
    settings: DEFAULT_CLUSTER_SETTINGS,
    random: seededRandom(1),
    now: 0,
  });
  view.linkUp(gone, true, 0);
  view.linkUp(witness, true, 0);
  for (let n = 0; n < 50; n++) view.takeOutgoing();
  view.tick(view.nextTickAt() + ms);
  return view;
}

/** The members that a message tells about, without its receiver. */
function toldOf(message: ClusterMessage, to: string): readonly string[] {
  const { members = [] } = message;
  const rows = message.kind === "summary" ? message.rows.map(({ member }) => member) : [];
  return [...members, ...rows].map(({ nodeId }) => nodeId).filter((nodeId) => nodeId !== to);
}

test("a node that was paused for long does not tell others about members that they may have forgotten", () => {
  const now = 2 * deadMemberRetentionMs;
  const view = afterPause(deadMemberRetentionMs);
  assert.equal(view.member(gone.nodeId)?.status, "suspect");
  assert.equal(view.member(witness.nodeId)?.status, "suspect");
  view.receive(witness.nodeId, { kind: "sync", digest: Array(32).fill(1) }, now);
  const rows = [{ member: witness, floor: 0, hash: 0 }];
  view.receive(witness.nodeId, { kind: "summary", bucket: 11, rows }, now);
  const sends = view.takeOutgoing();
  assert.ok(sends.some(({ message }) => message.kind === "summary"));
  for (const { to, message } of sends) assert.ok(!toldOf(message, to).includes(gone.nodeId));
});

test("a member that refutes after a long pause of this node is told about again", () => {
  const view = afterPause(deadMemberRetentionMs);
  const now = 2 * deadMemberRetentionMs;
  view.receive(witness.nodeId, { kind: "gossip", members: [{ ...witness, incarnation: 1 }] }, now);
  assert.equal(view.member(witness.nodeId)?.status, "alive");
  view.receive(gone.nodeId, { kind: "sync", digest: Array(32).fill(1) }, now);
  const told = view.takeOutgoing().flatMap(({ to, message }) => toldOf(message, to));
  assert.ok(told.includes(witness.nodeId));
});

test("a pause of less than half of deadMemberRetentionMs makes nobody suspect", () => {
  const view = afterPause(deadMemberRetentionMs / 2 - 1_000);
  assert.equal(view.member(gone.nodeId)?.status, "alive");
});
