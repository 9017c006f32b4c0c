/** Whose refusals count: the setting `trustRefusals`, and its default. */

import assert from "node:assert/strict";
import type { MemberRecord } from "../../../../lib/actors/cluster/membership/member.ts";
import { GossipView } from "../../../../lib/actors/cluster/views/gossip_view.ts";
import { resolveOptions } from "../../../../lib/actors/system/options/init_option_checks.ts";
import { seededRandom } from "../../../../lib/base/platform/random.ts";
import type { InitOptions } from "../../../../mod.ts";
import { test } from "../../../harness.ts";
import { id, member } from "../fixtures.ts";

const addr = "127.0.0.1:7000";

/** The record that a node with these options has. */
function recordOf(n: number, options: InitOptions): MemberRecord {
  return { ...member(n), ...resolveOptions(options).traits };
}

function viewOf(options: InitOptions, peer: MemberRecord): GossipView {
  const { limits, gossip: settings } = resolveOptions(options);
  const self = recordOf(1, options);
  const view = new GossipView({ self, limits, settings, random: seededRandom(1), now: 0 });
  view.linkUp(peer, true, 0);
  return view;
}

/** Whether a node takes the refusal of a peer, whose link has ended, for its end. */
function trusts(options: InitOptions, peer: MemberRecord): boolean {
  const { ports } = viewOf(options, peer);
  ports.begin(peer.nodeId);
  return ports.dialFailed(peer.nodeId, "refused");
}

test("by default, refusals count only if both nodes are on loopback without advertise and gossip", () => {
  const cases: readonly [InitOptions, boolean][] = [
    [{ addr }, true],
    [{ addr: "localhost:0" }, true],
    [{ addr: "[::1]:0" }, true],
    [{ addr: "0.0.0.0:7000" }, false],
    [{ addr: ":7000" }, false],
    [{ addr: "10.0.0.1:7000" }, false],
    [{ addr, advertise: "127.0.0.1:7001" }, false],
    [{ addr, gossip: "lan" }, false],
    [{ addr, gossip: { gossipFanout: 4 } }, false],
    [{ addr, gossip: { trustRefusals: false } }, false],
  ];
  for (const [options, expected] of cases) {
    const what = JSON.stringify(options);
    assert.equal(trusts(options, recordOf(2, { addr })), expected, `${what} as the observer`);
    assert.equal(trusts({ addr }, recordOf(2, options)), expected, `${what} as the member`);
  }
});

test("the refusal of an older release counts only with trustRefusals", () => {
  assert.equal(trusts({ addr }, member(2)), false);
  assert.equal(trusts({ addr: "10.0.0.1:7000", gossip: { trustRefusals: true } }, member(2)), true);
});

test("the refusal of a wildcard address never counts", () => {
  const peer = { ...member(2), addr: "0.0.0.0:7000" };
  assert.equal(trusts({ addr, gossip: { trustRefusals: true } }, peer), false);
});

test("a refusal counts once after a link has ended, and not after it is up again", () => {
  const view = viewOf({ addr, gossip: { trustRefusals: true } }, member(2));
  const isEnded = () => view.ports.dialFailed(id(2), "refused");
  assert.equal(isEnded(), false);
  view.linkLost(id(2), 0);
  assert.deepEqual([isEnded(), isEnded()], [true, false]);
  view.linkLost(id(2), 0);
  view.linkUp(member(2), false, 0);
  assert.equal(isEnded(), false);
});

test("trustRefusals must be a boolean", () => {
  const gossip = { trustRefusals: "yes" as never };
  assert.throws(() => resolveOptions({ addr, gossip }), TypeError);
});
