/** Buckets that are reached through a leaf node, whose link is cut by any message above its limit. */

import assert from "node:assert/strict";
import { eventually } from "../harness.ts";
import { freePort } from "../transports/loopback.ts";
import { ALL, test } from "./buckets.ts";
import { NatsProcess } from "./nats_server.ts";

const MAX_PAYLOAD = 65_536;
const LIMIT = `max_payload: ${MAX_PAYLOAD}`;
const leafPort = await freePort();

test("a large record does not block its bucket behind a leaf node", async (buckets, hub) => {
  const remotes = `leafnodes { remotes: [{ url: "nats://127.0.0.1:${leafPort}" }] }`;
  await using leaf = await NatsProcess.start([], `${LIMIT}\n${remotes}`);
  await using opened = buckets; // they close before the leaf
  const open = () => opened.open({ servers: leaf.address, domain: "hub" });
  // The leaf learns the subjects of the hub a moment after it has connected.
  await eventually(() => open().then((one) => one.close()).then(() => true, () => false), {
    timeoutMs: 60_000,
  });
  const first = await open();
  const largest = first.maxBatchBytes!;
  const batch = (length: number) => ({ count: 1, bytes: new Uint8Array(length) });
  await assert.rejects(async () => await first.append(batch(largest + 1)), {
    kind: "limit-exceeded",
    message: /leaf node/,
  });
  const sizes = [largest, 10, MAX_PAYLOAD * 0.8 | 0, largest];
  for (const size of sizes) await first.append(batch(size));
  await first.close();

  const next = await open();
  assert.deepEqual((await next.read(0, ALL)).map(({ bytes }) => bytes.length), sizes);
  await next.upkeep!.trim(3);
  await next.append(batch(1));
  assert.deepEqual([next.upkeep!.start(), next.end], [3, 5]);
  assert.doesNotMatch(hub.log + leaf.log, /maximum payload/i);
}, `${LIMIT}\njetstream { domain: hub }\nleafnodes { listen: "127.0.0.1:${leafPort}" }`);
