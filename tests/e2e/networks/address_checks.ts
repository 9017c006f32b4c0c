/** NAT, the networks of Docker and Kubernetes, and two address families. */

import assert from "node:assert/strict";
import type { Check, Lab } from "./lab.ts";
import type { LabNode } from "./lab_node.ts";
import { settings } from "./page.ts";

const NAT =
  "nft 'add table ip nat; add chain ip nat out { type nat hook postrouting priority 100; }; " +
  "add rule ip nat out ip saddr 172.17.0.0/24 masquerade'";

export const ADDRESS_CHECKS: readonly Check[] = [
  {
    name: "two nodes behind one NAT",
    needs: [NAT],
    run: async (lab, form) => {
      const server = await serverAndRouter(lab);
      const laptop = (name: string) => lab.node(name, settings("NAT", "laptop"));
      const laptops = await Promise.all(["first", "second"].map(laptop));
      const pauseMs = form === "full" ? 300 : 25;
      await Promise.all(laptops.flatMap((one) => [
        server.do("call", one.name, 200, pauseMs),
        one.do("call", "server", 200, pauseMs),
      ]));
      for (const node of [server, ...laptops]) {
        const { deaths, warnings } = await node.do("report");
        assert.deepEqual(deaths, []);
        if (node !== server && form === "short") continue; // the laptops warn later
        assert.match(warnings.join("\n"), /^several nodes have one address.*"advertise".*$/);
      }
      return `200 of 200 calls in 4 directions, no death in ${pauseMs / 5} s, one warning`;
    },
  },
  {
    name: "published ports, as in Docker",
    needs: [NAT],
    run: async (lab) => {
      const server = await serverAndRouter(lab);
      await lab.sh(
        "router",
        "nft 'add chain ip nat ports { type nat hook prerouting priority -100; }'",
        "nft add rule ip nat ports tcp dport 7701 dnat to 172.17.0.2:7700",
        "nft add rule ip nat ports tcp dport 7702 dnat to 172.17.0.3:7700",
      );
      const container = (name: string) => lab.node(name, settings("Docker", name));
      return await callAll([server, ...await Promise.all(["first", "second"].map(container))]);
    },
  },
  {
    name: "a headless service, as in Kubernetes",
    run: async (lab) => {
      const pods = { a: "10.244.0.1", b: "10.244.0.2", c: "10.244.0.3" };
      await lab.connect("lan", pods);
      lab.write("hosts", Object.values(pods).map((ip) => `${ip} pulsing\n`).join(""));
      const started = Object.entries(pods).map(([name, ip]) =>
        lab.node(name, `POD_IP=${ip}\n${settings("Kubernetes", "pod")}`)
      );
      return await callAll(await Promise.all(started));
    },
  },
  {
    name: "dual stack, with a seed on IPv6",
    run: async (lab) => {
      const both = (n: number) => `192.0.2.${n} 2001:db8::${n}`;
      await lab.connect("lan", { a: both(1), b: both(2), c: both(3), d: both(4) });
      lab.write("hosts", "2001:db8::1 seed\n");
      const lines = settings("Dual stack", "node");
      const seed = await lab.node("a", lines);
      const nodes = await Promise.all([
        lab.node("b", lines, { addr: "0.0.0.0:7700" }),
        lab.node("c", lines, { addr: "0.0.0.0:7700" }),
        lab.node("d", lines, { seeds: ["192.0.2.1:7700"] }), // [::] accepts IPv4 too
      ]);
      assert.equal((await nodes[0].do("report")).addr, "192.0.2.2:7700");
      return await callAll([seed, ...nodes]);
    },
  },
];

/** Lets every node call every other one. */
export async function callAll(nodes: readonly LabNode[]): Promise<string> {
  await Promise.all(nodes.flatMap((from) => nodes.map((to) => from.do("call", to.name, 20, 0))));
  for (const node of nodes) assert.deepEqual((await node.do("report")).deaths, []);
  return `${nodes.length} nodes call each other`;
}

/** Starts a server, and puts the machines "first" and "second" behind a router. */
async function serverAndRouter(lab: Lab): Promise<LabNode> {
  await lab.connect("wan", { server: "203.0.113.1", router: "203.0.113.2" });
  await lab.connect("lan", { router: "172.17.0.1", first: "172.17.0.2", second: "172.17.0.3" });
  await lab.sh("router", "echo 1 > /proc/sys/net/ipv4/ip_forward", NAT);
  for (const name of ["first", "second"]) await lab.sh(name, "ip route add default via 172.17.0.1");
  return await lab.node("server", settings("NAT", "server"));
}
