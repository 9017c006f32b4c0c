/** Whose refusals count: the setting `trustRefusals`, and its default. */

import assert from "node:assert/strict";
import type { MemberRecord } from "../../../../lib/actors/cluster/membership/member.ts";
import { GossipView } from "../../../../lib/actors/cluster/views/gossip_view.ts";
import { resolveOptions } from "../../../../lib/actors/system/options/init_option_checks.ts";
import { seededRandom } from "../../../../lib/base/platform/random.ts";
import { test } from "../../../harness.ts";
import { id, member } from "../fixtures.ts";

const addr = "127.0.0.1:7000";

function viewWith(peer: MemberRecord): GossipView {
  const { limits, gossip: settings } = resolveOptions({ addr });
  const view = new GossipView({
    self: member(1),
    limits,
    settings,
    random: seededRandom(1),
    now: 0,
  });
  view.linkUp(peer, true, 0);
  return view;
}

test("only a node that listens on loopback, or not at all, has the loopback defaults", () => {
  const has = (addr: string) => resolveOptions({ addr }).hasLoopbackDefaults;
  assert.deepEqual([addr, "localhost:0", "[::1]:0"].map(has), [true, true, true]);
  assert.deepEqual(["0.0.0.0:7000", ":7000", "10.0.0.1:7000"].map(has), [false, false, false]);
  assert.equal(resolveOptions({ seeds: [addr] }).hasLoopbackDefaults, true);
});

test("the refusal of a wildcard address never counts", () => {
  const view = viewWith({ ...member(2), addr: "0.0.0.0:7000" });
  view.linkLost(id(2), 0, true);
  assert.equal(view.ports.dialFailed(id(2), "refused"), false);
});

test("a refusal counts once after a link has ended, and not after it is up again", () => {
  const view = viewWith(member(2));
  const isEnded = () => view.ports.dialFailed(id(2), "refused");
  assert.equal(isEnded(), false);
  view.linkLost(id(2), 0, true);
  assert.deepEqual([isEnded(), isEnded()], [true, false]);
  view.linkLost(id(2), 0, true);
  view.linkUp(member(2), false, 0);
  assert.equal(isEnded(), false);
});

test("trustRefusals must be a boolean", () => {
  const gossip = { trustRefusals: "yes" as never };
  assert.throws(() => resolveOptions({ addr, gossip }), TypeError);
});
