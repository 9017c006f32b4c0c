/** The form of a call to an entity on the wire. */

import assert from "node:assert/strict";
import type { ActorTarget } from "../../../lib/actors/actor/actor_ref.ts";
import type { CallOptions } from "../../../lib/actors/actor/calls/call_options.ts";
import { Envelope } from "../../../lib/actors/actor/calls/envelope.ts";
import type { CellNode } from "../../../lib/actors/actor/cell/cell_node.ts";
import {
  addressOf,
  askHost,
  RefusedAddresses,
  takeAddress,
} from "../../../lib/services/entity/call_address.ts";
import { test } from "../../harness.ts";

const KEY = '"a b"';
const ADDRESS = 't "a b"';
const [PLAIN, WATCHED] = [{}, { interceptors: [] }] as unknown as [CellNode, CellNode];

/** The message that arrives at a host. */
function sent(node: CellNode, method: string | undefined, payload: unknown, laneToken = "t") {
  const envelope = new Envelope(undefined, undefined);
  const ask = (method: string | undefined, payload: unknown, options?: CallOptions) => {
    Object.assign(envelope, { method, payload, headers: options?.headers });
    return Promise.resolve();
  };
  const call = { method, payload, options: { headers: { own: "1" } }, onRefused: undefined };
  void askHost(node, { ask } as unknown as ActorTarget, addressOf(laneToken, KEY), call);
  return envelope;
}

const formOf = ({ method, payload, headers }: Envelope) => [method, payload, headers];

test("a call to an entity has the released form on the wire, and arrives as it was made", () => {
  const [own, both] = [{ own: "1" }, { own: "1", ":key": ADDRESS }];
  const cases = [
    [PLAIN, "add", [1], ["@add", [1, ADDRESS], own]],
    [PLAIN, undefined, [1], [undefined, [1], both]],
    [WATCHED, "add", [1], ["add", [1], both]],
    [WATCHED, "@add", ["x"], ["@@add", ["x", ADDRESS], own]],
  ] as const;
  for (const [node, method, payload, onWire] of cases) {
    const envelope = sent(node, method, payload);
    assert.deepEqual(formOf(envelope), onWire);
    assert.equal(takeAddress(envelope)?.key, KEY);
    assert.deepEqual(formOf(envelope), [method, payload, both]);
  }
});

test("a call without an address is for the host itself", () => {
  assert.equal(takeAddress(new Envelope("inspect", [ADDRESS])), undefined);
});

test("a refused address stays refused in both forms, and one with a new lane token is not", () => {
  const refused = new RefusedAddresses();
  const first = sent(PLAIN, "add", []);
  assert.equal(refused.has(takeAddress(first)!), false);
  refused.add(first);
  for (const node of [PLAIN, WATCHED]) {
    assert.equal(refused.has(takeAddress(sent(node, "add", []))!), true);
    assert.equal(refused.has(takeAddress(sent(node, "add", [], "u"))!), false);
  }
});
