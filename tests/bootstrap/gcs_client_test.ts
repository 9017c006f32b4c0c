/** The store of a Ray head, and everything that may stand in its place. */

import assert from "node:assert/strict";
import { createServer as createHttpServer } from "node:http";
import { createServer, type Server, type Socket } from "node:net";
import type { AddressInfo } from "node:net";
import { systemClock as clock } from "../../lib/base/platform/clock.ts";
import { GcsClient, type GcsOptions } from "../../lib/actors/bootstrap/ray/gcs_client.ts";
import { type ErrorKind, isPulsingError } from "../../lib/base/errors.ts";
import { ManualClock } from "../../lib/testing/mod.ts";
import { FakeGcs, type GcsFault } from "./fake_gcs.ts";
import { eventually, test } from "../harness.ts";
import { TEST_CREDENTIALS } from "../transports/test_certificates.ts";
import { freeAddress } from "../transports/loopback.ts";

const { signal } = new AbortController();

/** What one question to a head fails with. */
async function failureOf(options: Omit<GcsOptions, "clock">): Promise<unknown> {
  using gcs = new GcsClient({ clock, ...options });
  return await gcs.get("key", signal).then(
    (value) => `no failure but ${value}`,
    (error: unknown) => error,
  );
}

function assertFailure(error: unknown, kind: ErrorKind, message: RegExp): void {
  assert.ok(isPulsingError(error, kind), String(error));
  assert.equal(error.retryable, kind === "node-unreachable");
  assert.match(error.message, message);
}

/** A server that is no head. */
async function listen(server: Server): Promise<string> {
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

test("a key is added once, read, changed, listed and removed", async () => {
  await using head = await FakeGcs.start();
  using gcs = new GcsClient({ address: head.address, clock });
  assert.equal(await gcs.get("a/1", signal), undefined);
  assert.equal(await gcs.add("a/1", "eins ☃", signal), true);
  assert.equal(await gcs.add("a/1", "zwei", signal), false);
  assert.equal(await gcs.get("a/1", signal), "eins ☃");
  await gcs.set("a/1", "", signal);
  assert.equal(await gcs.get("a/1", signal), "");
  await gcs.set("b/2", "x".repeat(100_000), signal);
  assert.equal((await gcs.get("b/2", signal))?.length, 100_000);
  assert.deepEqual(await gcs.keys("a/", signal), ["a/1"]);
  await gcs.delete("a/1", signal);
  await gcs.delete("a/1", signal);
  await gcs.deleteAll("b", signal);
  assert.deepEqual(await gcs.keys("", signal), []);
  assert.equal(gcs.localAddress, "127.0.0.1");
});

test("a head says which cluster it is of, unless it is too old", async () => {
  await using head = await FakeGcs.start();
  using gcs = new GcsClient({ address: head.address, clock });
  assert.equal(await gcs.clusterId(signal), (await head.state()).clusterId);
  await head.change({ fault: "no cluster id" });
  assert.equal(await gcs.clusterId(signal), undefined);
});

test("a head of another cluster at the same address is refused", async () => {
  await using head = await FakeGcs.start();
  const { address } = head;
  const { clusterId } = await head.state();
  assert.equal(await failureOf({ address, clusterId }), "no failure but undefined");
  const error = await failureOf({ address, clusterId: "ab".repeat(28) });
  assertFailure(error, "handshake-failed", /another Ray cluster has taken its place/);
});

test("a missing and a wrong token are told apart, and the right one is taken", async () => {
  await using head = await FakeGcs.start({ token: "geheim" });
  const { address } = head;
  assertFailure(await failureOf({ address }), "handshake-failed", /set RAY_AUTH_TOKEN or/);
  const wrong = await failureOf({ address, token: "falsch" });
  assertFailure(wrong, "handshake-failed", /does not accept the token/);
  assert.doesNotMatch(String(wrong), /falsch/);
  assert.equal(await failureOf({ address, token: "geheim" }), "no failure but undefined");
});

test("over TLS both sides show their certificates, and nobody else gets an answer", async () => {
  await using head = await FakeGcs.start({}, 0, "tls");
  const { address } = head;
  const credentials = TEST_CREDENTIALS;
  assert.equal(await failureOf({ address, credentials }), "no failure but undefined");
  assertFailure(await failureOf({ address }), "node-unreachable", /Cannot ask the Ray head at/);
  await using plain = await FakeGcs.start();
  const error = await failureOf({ address: plain.address, credentials });
  assertFailure(error, "node-unreachable", /Cannot ask the Ray head at/);
});

const faults: readonly (readonly [GcsFault, ErrorKind, RegExp])[] = [
  ["no status", "node-unreachable", /no status/],
  ["cut answer", "protocol-violation", /cut or compressed/],
  ["unavailable", "node-unreachable", /"try again" \(14\)/],
];

for (const [fault, kind, message] of faults) {
  test(`a head with the fault "${fault}" is an error that says so`, async () => {
    await using head = await FakeGcs.start({ fault });
    assertFailure(await failureOf({ address: head.address }), kind, message);
  });
}

test("a head that does not answer is given up after its time, and the connection ended", async () => {
  await using head = await FakeGcs.start({ fault: "silent" });
  const manual = new ManualClock();
  using gcs = new GcsClient({ address: head.address, clock: manual });
  const outcome = gcs.get("key", signal).catch((error: unknown) => error);
  await eventually(async () => (await head.state()).requests === 1);
  await manual.advance(3_000);
  assertFailure(await outcome, "node-unreachable", /no answer within 3000 ms/);
  assert.equal(manual.pendingTimers, 0);
  gcs[Symbol.dispose]();
  await eventually(async () => (await head.state()).connections === 0);
});

test("an abort ends a question at once, with its reason", async () => {
  await using head = await FakeGcs.start({ fault: "silent" });
  const abort = new AbortController();
  using gcs = new GcsClient({ address: head.address, clock });
  const outcome = gcs.get("key", abort.signal).catch((error: unknown) => error);
  await eventually(async () => (await head.state()).requests === 1);
  const reason = new Error("enough");
  abort.abort(reason);
  assert.equal(await outcome, reason);
});

test("nobody at the address is an error that may pass", async () => {
  const address = await freeAddress();
  assertFailure(await failureOf({ address }), "node-unreachable", /ECONNREFUSED/);
});

test("an HTTP/1 server, a server that hangs up and one of garbage are no heads", async () => {
  const sockets = new Set<Socket>();
  const answering = (act: (socket: Socket) => void) =>
    createServer((socket) => {
      sockets.add(socket);
      socket.on("error", () => {});
      act(socket);
    });
  const servers = [
    createHttpServer((_, response) => response.end("hello")),
    answering((socket) => socket.destroy()),
    answering((socket) => socket.end("garbage\r\n".repeat(100))),
  ];
  for (const server of servers) {
    const address = await listen(server);
    assertFailure(await failureOf({ address }), "node-unreachable", /Cannot ask the Ray head at/);
    for (const socket of sockets) socket.destroy();
    await new Promise((resolve) => server.close(resolve));
  }
});
