/** The port hands each socket to the code that serves it, and no byte is lost or overtaken. */

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { Worker } from "node:worker_threads";
import * as fc from "../tools/properties.ts";
import { parseHostPort } from "../../lib/base/address.ts";
import type { Connection, Listener } from "../../lib/base/contracts/transport.ts";
import { MAGIC } from "../../lib/actors/wire/frame.ts";
import { tcp } from "../../transports/tcp.ts";
import { test } from "../harness.ts";
import { repetitions } from "../tools/test_length.ts";
import type { Cut, Visit } from "./chopping_client.ts";
import { makeCredentials } from "./contract/secured_transport.ts";

const WAYS: readonly (readonly [Visit["layers"], "HTTP" | "frames"])[] = [
  [[], "HTTP"],
  [[], "frames"],
  [["tls"], "HTTP"],
  [["tls"], "frames"],
  [["websocket"], "frames"],
  [["tls", "websocket"], "frames"],
  [["websocket", "tls"], "frames"],
];

/** Inside the magic or a record's header, inside a head, and beyond what one read takes. */
const cutLength = fc.oneof(...[6, 300, 100_000].map((max) => fc.integer({ min: 1, max })));
/** The dangerous pauses are as long as the hand-over itself. */
const pauseUs = fc.oneof(fc.nat(50), fc.nat(400), fc.nat(2_000));
const cuts: fc.Arbitrary<Cut[]> = fc.array(fc.tuple(cutLength, pauseUs), { maxLength: 6 });
const bodyLength = fc.oneof(fc.nat(100), fc.nat(300_000));

function receiptOf(bytes: Uint8Array): string {
  return `${bytes.length} ${createHash("md5").update(bytes).digest("hex")}<end>`;
}

/** No piece of it equals another, so that a change of order shows. */
function bodyOf(length: number): Buffer {
  const numbers = Uint32Array.from({ length: Math.ceil(length / 4) }, (_, index) => index);
  return Buffer.from(numbers.buffer, 0, length);
}

/** Answers when it has read the magic, a length in four bytes, and a body of that length. */
function confirm(connection: Connection): void {
  let all = Buffer.alloc(0);
  const start = MAGIC.length + 4;
  const onBytes = (bytes: Uint8Array) => {
    all = Buffer.concat([all, bytes]);
    if (all.length < start || all.length < start + all.readUInt32BE(MAGIC.length)) return;
    connection.write(Buffer.from(receiptOf(all.subarray(start))));
  };
  connection.start({ onBytes, onDrain() {}, onClose() {} });
}

function headOf(content: "HTTP" | "frames", length: number): Buffer {
  if (content === "HTTP") {
    return Buffer.from(`POST / HTTP/1.1\r\nHost: localhost\r\nContent-Length: ${length}\r\n\r\n`);
  }
  const head = Buffer.concat([MAGIC, Buffer.alloc(4)]);
  head.writeUInt32BE(length, MAGIC.length);
  return head;
}

for (const [layers, content] of WAYS) {
  const way = [content, ...layers.toReversed()].join(" in ");
  test(`hand-over of ${way}: all bytes arrive in order, however they are cut`, async () => {
    const credentials = await makeCredentials();
    const accepted: Connection[] = [];
    const listen = () =>
      tcp().listen({
        address: "127.0.0.1:0",
        handshakeTimeoutMs: 60_000,
        credentials: () => Promise.resolve(credentials),
        http: async (request) => new Response(receiptOf(await request.bytes())),
        accept(connection) {
          accepted.push(connection);
          confirm(connection);
        },
      });
    const client = new Worker(new URL("./chopping_client.ts", import.meta.url));
    let listener: Listener = await listen();
    const property = fc.property(
      fc.record({
        cuts: fc.tuple(cuts, cuts, cuts),
        length: bodyLength,
        isFirst: fc.nat(3).map((number) => number === 0), // its socket waits for the HTTP server
      }),
      async ({ cuts, length, isFirst }) => {
        if (isFirst) listener = await listener.close().then(listen);
        const body = bodyOf(length);
        const bytes = Buffer.concat([headOf(content, length), body]);
        const { port } = parseHostPort(listener.address);
        client.postMessage({ port, layers, cuts, bytes } satisfies Visit);
        const [answer] = await once(client, "message");
        assert.ok(answer.includes(receiptOf(body)), `the answer is "${answer}"`);
      },
    );
    try {
      const numRuns = repetitions({ short: 40, long: 600 });
      await fc.assert(property, { numRuns, endOnFailure: true }); // a race does not shrink
    } finally {
      await client.terminate();
      for (const connection of accepted) connection.abort();
      await listener.close();
    }
  });
}
