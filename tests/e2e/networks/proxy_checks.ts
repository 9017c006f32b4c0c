/** Nodes behind nginx and Caddy, with the right settings and with the usual mistakes. */

import assert from "node:assert/strict";
import { eventually } from "../../harness.ts";
import { callAll } from "./address_checks.ts";
import type { Check, Lab } from "./lab.ts";
import { example, settings } from "./page.ts";

type ProxyName = "nginx" | "Caddy";

const NEEDS = {
  nginx: ["nginx -v", "openssl version"],
  Caddy: ["caddy version", "openssl version"],
};
const SERVER = settings("Proxies", "server");
const CLIENT = `${settings("Proxies", "client")}export NODE_EXTRA_CA_CERTS=$PWD/ca.pem\n`;
const PASSPHRASE = settings("The passphrase", "all");

const UPGRADE = "proxy_http_version 1.1; proxy_set_header Upgrade $http_upgrade; " +
  "proxy_set_header Connection upgrade;";
const WRONG_LOCATIONS = `
  location /no-headers { proxy_pass http://127.0.0.1:7700/pulsing; }
  location /prefix { proxy_pass http://127.0.0.1:7700; ${UPGRADE} }
  location /down { proxy_pass http://127.0.0.1:7701; ${UPGRADE} }
`;

/** A seed, further settings of the client, and what its error has to say. */
type Mistake = readonly [seed: string, lines: string, expected: RegExp];

const MISTAKES: readonly Mistake[] = [
  ["wss://example.com", "", /no node is at this path/],
  ["example.com:443", "", /HTTP 400.*"wss:\/\/host\/path"/],
  ["example.com:443", PASSPHRASE, /proxy that ends TLS.*"wss:\/\/host\/path"/],
  ["wss://example.com/cluster/a", "unset NODE_EXTRA_CA_CERTS", /certificate/i],
  ["wss://203.0.113.1/cluster/a", "", /cert|TLS|SSL|alert/i],
];
const NGINX_MISTAKES: readonly Mistake[] = [
  ["wss://example.com/no-headers", "", /HTTP 426.*"Upgrade" and "Connection"/],
  ["wss://example.com/prefix/pulsing", "", /HTTP 404.*pass that path to "\/pulsing"/],
  ["wss://example.com/down", "", /HTTP 502, the proxy does not reach the node/],
];

export const PROXY_CHECKS: readonly Check[] = (["nginx", "Caddy"] as const)
  .flatMap((proxy) => [working(proxy, ""), working(proxy, PASSPHRASE), mistaken(proxy)]);

function working(proxy: ProxyName, passphrase: string): Check {
  return {
    name: `${proxy} ${passphrase === "" ? "without" : "with"} a passphrase`,
    needs: NEEDS[proxy],
    isLong: (proxy === "nginx") === (passphrase === ""),
    run: async (lab) => {
      await startProxy(lab, proxy, example(proxy));
      const server = await lab.node("server", SERVER + passphrase);
      const clients = await Promise.all([
        lab.node("first", CLIENT + passphrase),
        lab.node("second", CLIENT + passphrase, { transport: "websocket" }),
      ]);
      for (const client of clients) {
        await Promise.all([client.do("send", "server", 8e6), server.do("send", client.name, 8e6)]);
        await callAll([server, client]);
      }
      return "calls and 8 MB in both directions, with two clients";
    },
  };
}

function mistaken(proxy: ProxyName): Check {
  return {
    name: `${proxy} with wrong settings`,
    needs: NEEDS[proxy],
    isLong: true,
    run: async (lab) => {
      await startProxy(lab, proxy, example(proxy).replace(/(?=location)/, () => WRONG_LOCATIONS));
      await lab.node("server", SERVER);
      const mistakes = proxy === "nginx" ? [...MISTAKES, ...NGINX_MISTAKES] : MISTAKES;
      for (const [seed, lines, expected] of mistakes) {
        const options = { addr: ":0", seeds: [seed], joinTimeoutMs: 3_000 };
        const joining = lab.node("first", CLIENT + lines, { ...options, transport: "websocket" });
        await assert.rejects(joining, expected);
      }
      return `${mistakes.length} mistakes are explained`;
    },
  };
}

async function startProxy(lab: Lab, proxy: ProxyName, site: string): Promise<void> {
  await lab.connect("wan", { server: "203.0.113.1", first: "203.0.113.2", second: "203.0.113.3" });
  lab.write("hosts", "127.0.0.1 localhost\n203.0.113.1 example.com\n");
  const certify = "openssl req -x509 -nodes -days 1 -newkey ec -pkeyopt ec_paramgen_curve:P-256";
  await lab.sh(
    "server",
    "openssl rand -hex 32 > passphrase.txt",
    `${certify} -subj /CN=authority -keyout ca.key -out ca.pem`,
    `${certify} -subj /CN=example.com -keyout key.pem -out cert.pem -CA ca.pem -CAkey ca.key ` +
      "-addext subjectAltName=DNS:example.com -addext basicConstraints=CA:FALSE",
  );
  if (proxy === "nginx") {
    const main = "daemon off; master_process off; pid nginx.pid; error_log stderr; events {}";
    lab.write("nginx.conf", `${main}\nhttp {\naccess_log off;\n${site}}`);
    lab.spawn("server", 'exec nginx -p "$PWD" -c "$PWD/nginx.conf"');
  } else {
    lab.write("Caddyfile", site);
    lab.spawn("server", 'export HOME="$PWD"; exec caddy run');
  }
  await eventually(() => lab.sh("server", "sleep 0.1; ss -Hltn sport = :443"), { what: proxy });
}
