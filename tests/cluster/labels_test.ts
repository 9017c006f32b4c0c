/** The labels of nodes, as every other node and thread sees them. */

import assert from "node:assert/strict";
import * as pul from "../../mod.ts";
import { labelsIn, labelsText } from "../../lib/actors/link/handshake/labels.ts";
import type { MemberRecord } from "../../lib/actors/cluster/membership/member.ts";
import { VERSION } from "../../lib/base/version.ts";
import { eventually, test } from "../harness.ts";
import { Onlooker } from "./labelled_actors.ts";

const addr = "127.0.0.1:0";
const labels = { gpu: "a100", zone: "eu" };

function recordOf(system: pul.ActorSystem, { nodeId }: pul.ActorSystem): MemberRecord | undefined {
  return system.members().find((member) => member.nodeId === nodeId);
}

test("a node that joins knows the labels, threads and release of all members", async () => {
  await using first = await pul.actorSystem({ addr });
  await using second = await pul.actorSystem({ addr, seeds: [first.addr!], labels, workers: 5 });
  await using third = await pul.actorSystem({ addr, seeds: [first.addr!], labels: {} });
  for (const system of [first, second, third]) {
    assert.deepEqual(recordOf(system, second)?.labels, labels);
    assert.equal(recordOf(system, second)?.cores, 5);
    assert.equal(recordOf(system, first)?.cores, navigator.hardwareConcurrency);
    assert.equal(recordOf(system, second)?.release, VERSION);
  }
  assert.equal(recordOf(first, third)?.labels, undefined);
});

test("followers see the labels of their head and of each other", async () => {
  await using head = await pul.actorSystem({ addr, isHeadNode: true, labels: { role: "head" } });
  await using one = await pul.actorSystem({ addr, headAddr: head.addr! });
  await using two = await pul.actorSystem({ addr, headAddr: head.addr!, labels });
  await eventually(() => recordOf(one, two) !== undefined);
  assert.deepEqual(recordOf(one, two)?.labels, labels);
  assert.deepEqual(recordOf(one, head)?.labels, { role: "head" });
});

test("a node without an address has its labels, also in its workers", async () => {
  const given = { ...labels };
  await using system = await pul.actorSystem({ labels: given });
  given.gpu = "changed";
  assert.deepEqual(system.members()[0]?.labels, labels);
  const onlooker = await Onlooker.spawn({ system, placement: "worker" });
  assert.deepEqual((await onlooker.members()).map((member) => member.labels), [labels]);
});

test("init reads PULSING_LABELS, unless the program sets labels", async () => {
  const environment = new Map([["PULSING_LABELS", "gpu=a100, zone=eu"]]);
  for (const own of [{}, { labels: { rack: "7" } }]) {
    await using system = await pul.init({ environment, ...own });
    assert.deepEqual(system.members()[0]?.labels, own.labels ?? labels);
  }
});

test("malformed labels fail the start", async () => {
  for (const wrong of [{ gpu: 1 }, { "a b": "c" }, { a: "b,c" }, { a: "x".repeat(64) }, ["a"]]) {
    await assert.rejects(pul.actorSystem({ labels: wrong as never }), /option "labels".*expected/);
  }
  for (const text of ["gpu", "=a100", "__proto__=x"]) {
    const environment = new Map([["PULSING_LABELS", text]]);
    await assert.rejects(pul.init({ environment }), /Cannot use PULSING_LABELS with/);
  }
});

test("the longest labels fit into a handshake", async () => {
  const pairs = Array.from({ length: 8 }, (_, n) => `${n}=${"x".repeat(n === 0 ? 62 : 61)}`);
  const longest = labelsIn(pairs.join(), "a text");
  assert.equal(labelsText(longest).length, 512);
  assert.throws(() => labelsIn(`${pairs.join()}x`, "a text"), /512 in all/);
  const options = { addr, labels: longest, cluster: "€".repeat(256) };
  await using first = await pul.actorSystem(options);
  await using second = await pul.actorSystem({ ...options, seeds: [first.addr!] });
  assert.deepEqual(recordOf(second, first)?.labels, longest);
});
