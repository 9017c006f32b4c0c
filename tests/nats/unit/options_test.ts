import assert from "node:assert/strict";
import { natsOptions } from "../../../lib/databases/nats/options.ts";
import { test } from "../../harness.ts";

test("natsOptions refuses unknown names and wrong values", () => {
  for (const bad of [{ server: "a" }, { prefix: "a_b" }, { creds: 1 }, { servers: "ws://a" }]) {
    assert.throws(() => natsOptions(bad), TypeError);
  }
  for (const bad of [{ replicas: 0 }, { maxBytes: "1" }, { pingInterval: 0 }, { retryForMs: -1 }]) {
    assert.throws(() => natsOptions(bad), RangeError);
  }
});

test("natsOptions passes on the client's options, and keeps a default for undefined", () => {
  const { connection } = natsOptions({ maxPingOut: 5, pingInterval: undefined, replicas: 3 });
  assert.deepEqual([connection.maxPingOut, connection.pingInterval], [5, 2_000]);
  assert.ok(!("replicas" in connection));
});

test("natsOptions keeps passwords out of the address for messages", () => {
  const { address } = natsOptions({ servers: ["nats://app:secret@a:1", "token@b:2", "c:3"] });
  assert.equal(address, "nats://a:1, b:2, c:3");
});
