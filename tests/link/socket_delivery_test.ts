/** Very large messages, and frames that are cut short, between nodes on real sockets. */

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { crc32 } from "node:zlib";
import * as pul from "../../mod.ts";
import { eventually, longTest, test } from "../harness.ts";
import { isLong } from "../tools/test_length.ts";
import { websocketByUrl } from "../transports/contract/secured_transport.ts";
import { SECRET, startNode } from "./tls_nodes.ts";

const MIB = 1_048_576;
/** A {@link Cutter} closes its connection in the middle of these bytes. */
const CUT_MARK = Buffer.alloc(32, 0xee);

/** The short form leaves out the last two, which combine the layers of the others. */
const WAYS = [
  { name: "tcp", make: pul.tcp, passphrase: "" },
  { name: "tcp over TLS", make: pul.tcp, passphrase: SECRET },
  { name: "websocket", make: pul.websocket, passphrase: "" },
  { name: "websocket over TLS", make: pul.websocket, passphrase: SECRET },
  { name: "TLS inside a websocket", make: websocketByUrl, passphrase: SECRET },
].slice(0, isLong ? undefined : -2);

/** Returns messages, and notes their digests in the order in which they arrive. */
class DigestingEcho {
  readonly #digests: string[] = [];

  echo(bytes: Uint8Array): Uint8Array {
    this.#digests.push(digestOf(bytes));
    return bytes;
  }

  takeDigests(): string[] {
    return this.#digests.splice(0);
  }
}

/** Makes a node close its connection in the middle of a frame. */
class Cutter {
  /** Whether the next write with {@link CUT_MARK} is cut. */
  isArmed = false;

  around(transport: pul.Transport): pul.Transport {
    return {
      ...transport,
      listen: ({ accept, ...options }) =>
        transport.listen({ ...options, accept: (connection) => accept(this.#watch(connection)) }),
      dial: async (address, options) => this.#watch(await transport.dial(address, options)),
    };
  }

  #watch(connection: pul.Connection): pul.Connection {
    const write = connection.write.bind(connection);
    connection.write = (bytes, onTaken) => {
      const at = this.isArmed ? Buffer.from(bytes).indexOf(CUT_MARK) : -1;
      if (at < 0) return write(bytes, onTaken);
      this.isArmed = false;
      write(bytes.subarray(0, at + CUT_MARK.length / 2));
      connection.close();
      return true;
    };
    return connection;
  }
}

for (const { name, make, passphrase } of WAYS) {
  const mebibytes = isLong || name === "tcp" ? 64 : 8;

  test(`${name}: a call and answer of ${mebibytes} MiB arrive whole and in order`, async () => {
    await using server = await startNode({ transport: make(), passphrase });
    await using client = await startNode({ transport: make(), passphrase, seeds: [server.addr] });
    const echo = await echoOn(server.system, client.system);
    await expectEchoes(echo, [9, 70_000, mebibytes * MIB, 5, 300]);
  });

  longTest(`${name}: messages of 64 MiB that cross arrive whole and in order`, async () => {
    await using one = await startNode({ transport: make(), passphrase });
    await using two = await startNode({ transport: make(), passphrase, seeds: [one.addr] });
    const echoes = [await echoOn(one.system, two.system), await echoOn(two.system, one.system)];
    await Promise.all(echoes.map((echo) => expectEchoes(echo, [9, 64 * MIB, 5, 64 * MIB + 1, 7])));
  });

  test(`${name}: a close within a frame fails its call, and delivers no part of it`, async () => {
    const cutters = { call: new Cutter(), answer: new Cutter() };
    await using server = await startNode({ transport: cutters.answer.around(make()), passphrase });
    const transport = cutters.call.around(make());
    await using client = await startNode({ transport, passphrase, seeds: [server.addr] });
    const echo = await echoOn(server.system, client.system);
    for (const cut of ["call", "answer"] as const) {
      // The first size is sent in one frame, and the second in chunks.
      for (const size of [200, 2 * MIB]) {
        const earlier = [message(10, 1), message(1_000, 2)];
        const marked = message(size, 3);
        marked.set(CUT_MARK, size * 0.75);
        cutters[cut].isArmed = true;
        const answers = Promise.all(earlier.map((bytes) => echo.echo(bytes)));
        if (cut === "call") await answers; // a caller that has closed reads no more answers
        await assert.rejects(echo.echo(marked), (error) => pul.isPulsingError(error, "node-lost"));
        assert.deepEqual((await answers).map(digestOf), earlier.map(digestOf));
        const handled = cut === "call" ? earlier : [...earlier, marked];
        assert.deepEqual(await eventually(() => echo.takeDigests()), handled.map(digestOf));
      }
    }
  });
}

async function echoOn(host: pul.ActorSystem, caller: pul.ActorSystem) {
  const name = `echo-${host.nodeId}`;
  await host.spawnClass(DigestingEcho, { name });
  return (await caller.resolve(name, { timeoutMs: 15_000 })).asType(DigestingEcho);
}

/** Sends messages without waiting between them, and checks their order and their answers. */
async function expectEchoes(echo: Awaited<ReturnType<typeof echoOn>>, sizes: readonly number[]) {
  const messages = sizes.map(message);
  const digests = messages.map(digestOf);
  const answers = await Promise.all(messages.map((bytes) => echo.echo(bytes)));
  assert.deepEqual(await echo.takeDigests(), digests);
  assert.deepEqual(answers.map(digestOf), digests);
}

/** Consecutive 32-bit numbers, so that no two parts of a message are equal. */
function message(length: number, seed: number): Uint8Array {
  const numbers = new Uint32Array(Math.ceil(length / 4));
  for (let index = 0; index < numbers.length; index++) numbers[index] = (seed << 25) + index;
  return new Uint8Array(numbers.buffer, 0, length);
}

function digestOf(bytes: Uint8Array): string {
  return `${bytes.length} bytes, CRC ${crc32(bytes)}`;
}
