/** Firewalls, cuts and slow lines, with the TCP of a real kernel. */

import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { eventually } from "../../harness.ts";
import type { Check, Lab } from "./lab.ts";
import type { LabNode } from "./lab_node.ts";

const NODE = "export PULSING_ADDR=0.0.0.0:7700";
const JOINING = `${NODE} PULSING_SEEDS=192.0.2.1:7700`;
const MACHINES = { a: "192.0.2.1", b: "192.0.2.2", c: "192.0.2.3" };

const filter = (table: string, rule: string) =>
  `nft 'add table inet ${table}; add chain inet ${table} incoming { type filter hook input priority 0; }; ` +
  `add rule inet ${table} incoming ${rule}'`;
const DROP_DIALS = filter("dials", "tcp dport 7700 tcp flags & (syn|ack) == syn drop");
const RESET = filter("resets", "tcp flags & syn == 0 reject with tcp reset");
const limit = (device: string) =>
  `tc qdisc add dev ${device} root tbf rate 100mbit burst 128k latency 20ms`;

export const LINK_CHECKS: readonly Check[] = [
  {
    name: "a node that can only dial out",
    needs: [DROP_DIALS],
    isLong: true,
    run: async (lab) => {
      await lab.connect("lan", MACHINES);
      await lab.sh("c", DROP_DIALS);
      await lab.node("a", NODE, { isHeadNode: true }); // followers dial only to call
      const follower = (name: string) => lab.node(name, NODE, { headAddr: "192.0.2.1:7700" });
      const [open, closed] = await Promise.all([follower("b"), follower("c")]);
      const dialledIn = sleep(500).then(() => closed.do("call", "b", 1, 0));
      const [ms] = await Promise.all([open.do("call", "c", 1, 0), dialledIn]);
      assert.ok(ms < 3_000, `the call took ${ms} ms`);
      return `dials in after 500 ms; the waiting call is answered after ${ms} ms`;
    },
  },
  {
    name: "a late dial after a reset",
    needs: [DROP_DIALS, RESET],
    isLong: true,
    run: async (lab) => {
      const { a, b } = await pair(lab);
      await Promise.all([a.do("read", "b"), b.do("read", "a")]);
      await Promise.all([a, b].map(flowing));
      const undo = ["sleep 0.2", "nft delete table inet resets", "sleep 0.5", "nft flush ruleset"];
      await lab.sh("b", DROP_DIALS, RESET, ...undo);
      await sleep(4_000);
      for (const node of [a, b]) {
        await flowing(node);
        const { streamErrors } = await node.do("report");
        assert.equal(streamErrors.length, 1, streamErrors.join("\n"));
      }
      return "streams fail once, by the reset";
    },
  },
  {
    name: "cuts of 3 and 5 s",
    isLong: true,
    run: async (lab) => {
      const { a } = await pair(lab);
      await Promise.all([lab.node("c", JOINING), a.do("read", "b")]);
      for (const seconds of [3, 5, 5, 5]) {
        await flowing(a);
        await lab.sh("b", "ip link set lan down", `sleep ${seconds}`, "ip link set lan up");
        await sleep(7_000);
        if (seconds === 3) assert.deepEqual((await a.do("report")).streamErrors, []);
      }
      await flowing(a);
      const { deaths, streamErrors } = await a.do("report");
      assert.deepEqual(deaths.filter(({ silentMs = 0 }) => silentMs < 4_000), []);
      return `no death while data arrives; ${deaths.length} in silence, ` +
        `${streamErrors.length} broken streams`;
    },
  },
  {
    name: "small calls beside a large message",
    needs: [limit("lo")],
    isLong: true,
    run: async (lab) => {
      const { a, b } = await pair(lab);
      await lab.sh("b", limit("lan"));
      const [largeMs, smallMs] = await Promise.all([
        b.do("send", "a", 64 * 1_048_576),
        b.do("call", "a", 30, 100),
      ]);
      assert.ok(smallMs < largeMs / 3, `${smallMs} ms beside ${largeMs} ms`);
      for (const node of [a, b]) assert.deepEqual((await node.do("report")).deaths, []);
      return `64 MiB at 100 Mbit/s take ${largeMs} ms, the slowest small call ${smallMs} ms`;
    },
  },
];

async function pair(lab: Lab): Promise<{ a: LabNode; b: LabNode }> {
  await lab.connect("lan", MACHINES);
  return { a: await lab.node("a", NODE), b: await lab.node("b", JOINING) };
}

/** Waits for the next item of the stream that a node reads. */
async function flowing(node: LabNode): Promise<void> {
  const { items } = await node.do("report");
  await eventually(async () => (await node.do("report")).items > items, { what: "stream items" });
}
