/** A field of the record that nodes tell about themselves reaches every member. */

import assert from "node:assert/strict";
import type { NodeRecord } from "../../lib/actors/link/handshake/node_record.ts";
import { test } from "../harness.ts";
import { withZone } from "./unit/handshake/zone_field.ts";
import { ManualNodes } from "./manual_nodes.ts";

/** The record with the field that these tests add to it. */
interface Zoned extends Partial<NodeRecord> {
  readonly zone?: unknown;
}

const at = (zone: unknown): Zoned => ({ zone });
const zoneOf = (node: Zoned | undefined) => node?.zone;

test("an added field arrives by handshake, and by gossip at a third node", async () => {
  using _zone = withZone();
  await using nodes = await ManualNodes.listening(3);
  const [one, two, three] = [nodes.at(0), nodes.at(1), nodes.at(2)];
  const { nodeId, address = "" } = one.node;
  const zoneAt = ({ cluster }: typeof one) =>
    zoneOf(cluster.members().find((member) => member.nodeId === nodeId));

  one.cluster.updateRecord(at("a"));
  const link = await nodes.now(two.links.dial(address));
  assert.deepEqual([zoneOf(link.peer), zoneAt(two)], ["a", "a"]);

  await nodes.now(three.links.dial(two.node.address ?? ""));
  await nodes.clock.settle();
  assert.deepEqual([three.links.get(nodeId), zoneAt(three)], [undefined, "a"]);

  one.cluster.updateRecord(at("b"));
  await nodes.clock.advance(2_000);
  assert.deepEqual([two, three].map(zoneAt), ["b", "b"], "a change is gossip as well");
});

test("a value that the check refuses is skipped, the node is linked", async () => {
  using _zone = withZone();
  await using nodes = await ManualNodes.listening(2);
  const [one, two] = [nodes.at(0), nodes.at(1)];
  one.host.introduce = ((introduce) => () => ({ ...introduce(), ...at(7) }))(one.host.introduce);
  const link = await nodes.now(two.links.dial(one.node.address ?? ""));
  assert.ok(link.isOpen && !("zone" in link.peer));
});
