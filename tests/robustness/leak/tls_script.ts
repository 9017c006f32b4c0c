/**
 * Lets a node with a passphrase refuse a thousand connections, and prints what they have left
 * behind, as one line of JSON. Needs a garbage collector that can be called: see `tls_leak_test.ts`.
 */

// deno-lint-ignore-file no-console -- the test reads what is printed

import { readdirSync } from "node:fs";
import { connect } from "node:net";
import process from "node:process";
import { connect as connectTls } from "node:tls";
import { parseHostPort } from "../../../lib/base/address.ts";
import type { Connection } from "../../../lib/base/contracts/transport.ts";
import * as pul from "../../../mod.ts";
import { collect } from "./collector.ts";
import {
  makeCredentials,
  STRANGE_AUTHORITY,
  withCredentials,
} from "../../transports/contract/secured_transport.ts";

const ROUNDS = 10;
const PER_ROUND = 100;

const logger = pul.silentLogger;
const node = await pul.actorSystem({
  addr: "127.0.0.1:0",
  passphrase: "correct horse battery",
  logger,
  limits: { handshakeTimeoutMs: 500 }, // some of what failed is kept until then
});
const address = node.addr ?? "";
const { host, port } = parseHostPort(address);
const strange = await makeCredentials({ authoritySeeds: [STRANGE_AUTHORITY] });
const stranger = pul.tcp();

const kinds: readonly (() => Promise<void>)[] = [
  async () => await ended(await withCredentials(stranger, strange).dial(address)),
  async () => await ended(await withCredentials(pul.websocket(), strange).dial(address)),
  async () => await ended(await stranger.dial(address)),
  () =>
    closed(connectTls({ host, port, rejectUnauthorized: false }, function (this: unknown) {
      (this as { end(): void }).end(); // a socket calls it
    })),
  () => closed(connect({ host, port }).end(Uint8Array.of(0x16, 3, 1, 0, 5, 1, 2, 3, 4, 5))),
];

await round(); // what is loaded and kept for good does not count
await round();
const before = await left();
for (let index = 0; index < ROUNDS; index++) await round();
const after = await left();
console.log(JSON.stringify({
  descriptors: after.descriptors - before.descriptors,
  heapBytes: (after.heapBytes - before.heapBytes) / (ROUNDS * PER_ROUND),
}));
await node.shutdown();

async function round(): Promise<void> {
  const each = Array.from({ length: PER_ROUND }, (_, index) => kinds[index % kinds.length]?.());
  // On a busy machine, the node ends some handshakes at their timeout. That must not leak either.
  const results = await Promise.allSettled(each);
  const faults = results.flatMap((result) => result.status === "rejected" ? [result.reason] : []);
  for (const fault of faults) if (!pul.isPulsingError(fault, "node-unreachable")) throw fault;
}

/** Ends a connection that was dialled, as a node that finds a stranger does. */
function ended(connection: Connection): Promise<void> {
  return new Promise((resolve) => {
    connection.start({ onBytes() {}, onDrain() {}, onClose: () => resolve() });
    connection.close();
  });
}

function closed(
  socket: { on(event: "close" | "error" | "data", listener: () => void): unknown },
): Promise<void> {
  return new Promise((resolve) => {
    socket.on("error", () => {});
    socket.on("data", () => {});
    socket.on("close", resolve);
  });
}

/** What is there once everything has ended that will. */
async function left() {
  for (let times = 0; times < 20; times++) {
    await new Promise((resolve) => setTimeout(resolve, 40));
    collect();
  }
  const { heapUsed: heapBytes } = process.memoryUsage();
  return { descriptors: readdirSync("/proc/self/fd").length, heapBytes };
}
