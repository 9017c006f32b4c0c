/**
 * The tests that every transport must pass; each has a small file that runs them.
 */

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { parseHostPort } from "../../../lib/base/address.ts";
import { isPulsingError } from "../../../lib/base/errors.ts";
import type {
  Connection,
  ConnectionHandler,
  DialOptions,
  Listener,
  Transport,
} from "../../../lib/base/contracts/transport.ts";
import { MAGIC } from "../../../lib/actors/wire/frame.ts";
import { eventually, test as anyTest } from "../../harness.ts";
import { repetitions } from "../../tools/test_length.ts";
import { freePort } from "../loopback.ts";

/** One end of a connection, and everything that it has received. */
export class End implements ConnectionHandler {
  readonly connection: Connection;
  readonly pieces: Uint8Array[] = [];
  /** Buffers that were handed over, and how many bytes were received before each of them. */
  readonly handed: { readonly buffer: ArrayBuffer; readonly after: number }[] = [];
  drains = 0;
  closes = 0;
  length = 0;
  /** Called within `onBytes`, after the piece was noted. */
  afterBytes = (): void => {};
  /** Called within `onDrain`. */
  afterDrain = (): void => {};

  constructor(connection: Connection) {
    this.connection = connection;
    connection.start(this);
  }

  onBytes(bytes: Uint8Array): void {
    this.pieces.push(bytes);
    this.length += bytes.length;
    this.afterBytes();
  }

  onHanded(buffers: readonly ArrayBuffer[]): void {
    for (const buffer of buffers) this.handed.push({ buffer, after: this.length });
  }

  onDrain(): void {
    this.drains++;
    this.afterDrain();
  }

  onClose(): void {
    this.closes++;
  }

  /** All bytes received so far, in one array. */
  received(): Uint8Array {
    const all = new Uint8Array(this.length);
    let offset = 0;
    for (const piece of this.pieces) {
      all.set(piece, offset);
      offset += piece.length;
    }
    return all;
  }
}

/** A listener with the connections that were accepted and dialled. */
export class Network implements AsyncDisposable {
  readonly accepted: End[] = [];
  readonly dialled: End[] = [];
  readonly transport: Transport;
  listener!: Listener;

  constructor(transport: Transport) {
    this.transport = transport;
  }

  async open(address: string): Promise<this> {
    this.listener = await this.transport.listen({
      address,
      accept: (connection) => void this.accepted.push(new End(connection)),
      handshakeTimeoutMs: 5_000,
    });
    return this;
  }

  /** Dials and sends the magic, as every node does. */
  async pair(): Promise<readonly [near: End, far: End]> {
    const known = this.accepted.length;
    const near = new End(await this.transport.dial(this.listener.address));
    this.dialled.push(near);
    near.connection.write(MAGIC.slice());
    await eventually(() => this.accepted[known]?.length === MAGIC.length, { what: "the magic" });
    return [near, this.accepted[known]!];
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const end of [...this.dialled, ...this.accepted]) end.connection.abort();
    await this.listener.close();
    const ends = [...this.dialled, ...this.accepted];
    await eventually(() => ends.every((end) => end.closes === 1), { what: "every end closed" });
  }
}

function pattern(length: number, seed: number): Uint8Array {
  const bytes = new Uint8Array(length);
  for (let index = 0; index < length; index++) bytes[index] = index * 31 + seed;
  return bytes;
}

/**
 * Registers the tests for one transport.
 *
 * @param name The name of the transport in the names of the tests.
 * @param make Makes a new transport for each test.
 * @param carries `"buffers"` if its connections can hand over whole buffers.
 * @param test Registers a test, for a transport that needs something around each.
 */
export function transportContract(
  name: string,
  make: () => Transport,
  carries: "bytes" | "buffers" = "bytes",
  test: typeof anyTest = anyTest,
): void {
  const open = async () => await new Network(make()).open(`127.0.0.1:${await freePort()}`);

  test(`${name}: bytes of any length arrive in order, in both directions`, async () => {
    await using network = await open();
    const [near, far] = await network.pair();
    const sizes = [1, 2, 1_000, 65_536, 3, 300_000, 3_000_000, 1];
    const sent = sizes.map((size, index) => pattern(size, index));
    for (const bytes of sent) near.connection.write(bytes);
    for (const bytes of sent) far.connection.write(bytes);
    const total = sizes.reduce((sum, size) => sum + size, 0);
    await eventually(() => far.length === total + MAGIC.length && near.length === total, {
      what: "all bytes",
      timeoutMs: 20_000,
    });
    const expected = new Uint8Array(total);
    sent.reduce((offset, bytes) => (expected.set(bytes, offset), offset + bytes.length), 0);
    assert.deepEqual(near.received(), expected);
    assert.deepEqual(far.received().subarray(MAGIC.length), expected);
  });

  test(`${name}: write returns false when the buffer is full, onDrain follows`, async () => {
    await using network = await open();
    const [near, far] = await network.pair();
    far.connection.pause();
    let written = 0;
    while (near.connection.write(pattern(1_000_000, 1))) {
      written++;
      assert.ok(written < 1_000, "write always returned true");
    }
    assert.ok(near.connection.bufferedBytes > 0);
    far.connection.resume();
    await eventually(() => near.drains > 0, { what: "a drain", timeoutMs: 20_000 });
    await eventually(() => far.length === MAGIC.length + (written + 1) * 1_000_000, {
      what: "nothing lost",
      timeoutMs: 20_000,
    });
  });

  test(`${name}: an array can be changed after onTaken`, async () => {
    await using network = await open();
    const [near, far] = await network.pair();
    far.connection.pause();
    const arrays = Array.from({ length: 12 }, (_, seed) => pattern(1_000_003, seed));
    const expected = Buffer.concat([MAGIC, ...arrays]);
    for (const bytes of arrays) near.connection.write(bytes, () => bytes.fill(0xff));
    far.connection.resume();
    await eventually(() => far.length === expected.length, {
      what: "all bytes",
      timeoutMs: 20_000,
    });
    assert.ok(expected.equals(far.received()));
  });

  test(`${name}: close sends what was written before and ends both sides once`, async () => {
    await using network = await open();
    const [near, far] = await network.pair();
    near.connection.write(pattern(500_000, 7));
    near.connection.close();
    near.connection.close();
    await eventually(() => far.closes === 1 && near.closes === 1, { what: "both ends closed" });
    assert.equal(far.length, MAGIC.length + 500_000);
    assert.equal(near.connection.write(pattern(1, 1)), true);
  });

  test(`${name}: abort ends both sides and is idempotent`, async () => {
    await using network = await open();
    const [near, far] = await network.pair();
    far.connection.abort();
    far.connection.abort();
    far.connection.close();
    await eventually(() => near.closes === 1 && far.closes === 1, { what: "both ends closed" });
  });

  test(`${name}: dialling without a listener fails with "node-unreachable"`, async () => {
    const network = await open();
    const { address } = network.listener;
    await network[Symbol.asyncDispose]();
    await assert.rejects(
      network.transport.dial(address),
      (error) => isPulsingError(error, "node-unreachable") && error.retryable,
    );
  });

  test(`${name}: dialling a malformed address fails with a TypeError`, async () => {
    for (const address of ["", "nowhere", "a:b"]) {
      await assert.rejects(make().dial(address), TypeError);
    }
  });

  test(`${name}: dialling with an aborted signal fails with its reason`, async () => {
    await using network = await open();
    const reason = new Error("no longer wanted");
    await assert.rejects(
      network.transport.dial(network.listener.address, { signal: AbortSignal.abort(reason) }),
      reason,
    );
  });

  if (make().lookup !== undefined) lookupContract(name, make);
  if (carries === "buffers") handContract(name, open);
  else {
    test(`${name}: a connection cannot hand over buffers`, async () => {
      await using network = await open();
      for (const { connection } of await network.pair()) assert.equal(connection.hand, undefined);
    });
  }

  test(`${name}: port 0 becomes a real port, and a port is free again after close`, async () => {
    await using any = await new Network(make()).open("127.0.0.1:0");
    assert.match(any.listener.address, /:[1-9]\d*$/);
    const first = await open();
    const { address } = first.listener;
    await assert.rejects(
      new Network(first.transport).open(address),
      (error) => isPulsingError(error, "listen-failed"),
    );
    await first[Symbol.asyncDispose]();
    const second = await new Network(first.transport).open(address);
    assert.equal(second.listener.address, address);
    await second[Symbol.asyncDispose]();
  });

  test(`${name}: close loses no written bytes when the closing side has not read all`, async () => {
    await using network = await open();
    const [near, far] = await network.pair();
    near.connection.pause();
    far.connection.write(pattern(3_000_000, 2));
    far.connection.pause();
    for (let round = 0; round < 8; round++) near.connection.write(pattern(1_000_000, round));
    near.connection.close();
    far.connection.resume();
    await eventually(() => far.closes === 1 && near.closes === 1, { what: "both ends closed" });
    assert.equal(far.length, MAGIC.length + 8_000_000);
  });

  test(`${name}: abort of a paused connection is reported once`, async () => {
    await using network = await open();
    const [near] = await network.pair();
    near.connection.pause();
    near.connection.abort();
    await eventually(() => near.closes === 1, { what: "the near end closed" });
  });

  test(`${name}: close of a connection that has ended leaves no timer`, async () => {
    await using network = await open();
    const [near, far] = await network.pair();
    near.connection.abort();
    await eventually(() => far.closes === 1, { what: "the far end closed" });
    far.connection.close();
    network.accepted.length = 0; // so that the end of the test does not abort it
  });

  test(`${name}: pause stops the bytes and resume delivers them`, async () => {
    await using network = await open();
    const [near, far] = await network.pair();
    far.connection.pause();
    for (let round = 0; round < 50; round++) near.connection.write(pattern(100, round));
    far.connection.write(pattern(1, 1));
    await eventually(() => near.length === 1, { what: "the other direction" });
    assert.equal(far.length, MAGIC.length);
    far.connection.resume();
    await eventually(() => far.length === MAGIC.length + 5_000, { what: "the held bytes" });
  });

  test(`${name}: a second close of a listener leaves the next one open`, async () => {
    const first = await open();
    await first.listener.close();
    await using second = await new Network(first.transport).open(first.listener.address);
    await first.listener.close();
    await second.pair();
  });

  test(`${name}: many connections are opened and closed`, async () => {
    await using network = await open();
    const count = repetitions({ short: 10, long: 100 });
    for (let round = 0; round < count; round++) {
      const [near, far] = await network.pair();
      near.connection.close();
      await eventually(() => far.closes === 1 && near.closes === 1, { what: "both ends closed" });
    }
    assert.equal(network.accepted.length, count);
  });
}

/** The tests for transports that resolve host names. */
function lookupContract(name: string, make: () => Transport): void {
  const lookup = async (address: string, options?: DialOptions) =>
    await make().lookup!(address, options);

  anyTest(`${name}: lookup returns an IP address as it is`, async () => {
    for (const address of ["10.1.2.3:4", "[::1]:65535", "[fe80::1]:0"]) {
      assert.deepEqual(await lookup(address), [address]);
    }
  });

  anyTest(`${name}: lookup returns each address of a name once, with the port`, async () => {
    const found = await lookup("localhost:7000");
    assert.ok(found.includes("127.0.0.1:7000") || found.includes("[::1]:7000"), found.join());
    assert.equal(new Set(found).size, found.length);
    for (const address of found) assert.match(address, /^(127\.0\.0\.1|\[[\da-f:]+\]):7000$/);
  });

  anyTest(`${name}: an address from lookup can be dialled`, async () => {
    await using network = await new Network(make()).open("127.0.0.1:0");
    const { port } = parseHostPort(network.listener.address);
    const found = await network.transport.lookup!(`localhost:${port}`);
    assert.ok(found.includes(network.listener.address), found.join());
    await network.pair();
  });

  anyTest(`${name}: lookup of an unknown name fails with "node-unreachable"`, async () => {
    // With an empty label, no name server is asked.
    await assert.rejects(lookup("nobody..invalid:1"), (error) => {
      assert.ok(isPulsingError(error, "node-unreachable") && error.retryable, String(error));
      assert.match(error.message, /^Cannot look up nobody\.\.invalid:1: /);
      return error.address === "nobody..invalid:1";
    });
  });

  anyTest(`${name}: lookup with an aborted signal fails with its reason`, async () => {
    const reason = new Error("no longer wanted");
    await assert.rejects(lookup("localhost:1", { signal: AbortSignal.abort(reason) }), reason);
    const controller = new AbortController();
    const { signal } = controller;
    // The resolver cannot be stopped. A transport removes its listener when the resolver has ended.
    let listeners = 0;
    const add = signal.addEventListener.bind(signal, "abort");
    signal.addEventListener = (_: string, listener: EventListener) => (listeners++, add(listener));
    signal.removeEventListener = () => void listeners--;
    const looking = lookup("localhost:1", { signal });
    controller.abort(reason);
    await assert.rejects(looking, reason);
    await eventually(() => listeners === 0);
  });
}

/** The tests for transports whose connections can hand over buffers. */
function handContract(name: string, open: () => Promise<Network>): void {
  const hand = (
    { connection }: End,
    buffers: readonly ArrayBuffer[],
    bytes: Uint8Array = new Uint8Array(0),
  ) => connection.hand!(bytes, buffers);
  const bufferOf = (bytes: Uint8Array) => Uint8Array.from(bytes).buffer;
  const handedBytes = ({ handed }: End) => handed.map(({ buffer }) => [...new Uint8Array(buffer)]);

  anyTest(`${name}: buffers are handed over in order with the bytes`, async () => {
    await using network = await open();
    for (const [from, to] of [await network.pair(), (await network.pair()).toReversed()]) {
      assert.ok(from !== undefined && to !== undefined);
      const before = to.length;
      const buffers = [3, 70_000, 0, 2].map((size, seed) => bufferOf(pattern(size, seed)));
      from.connection.write(pattern(10, 1));
      hand(from, buffers.slice(0, 3));
      hand(from, buffers.slice(3), pattern(5, 2));
      from.connection.write(pattern(1, 3));
      assert.deepEqual(buffers.map(({ byteLength }) => byteLength), [0, 0, 0, 0]);
      assert.ok(buffers.every((buffer) => buffer.detached));
      await eventually(() => to.length === before + 16, { what: "the last byte" });
      assert.deepEqual(to.handed.map(({ after }) => after - before), [10, 10, 10, 15]);
      const sent = [3, 70_000, 0, 2].map((size, seed) => [...pattern(size, seed)]);
      assert.deepEqual(handedBytes(to), sent);
    }
  });

  anyTest(`${name}: hand returns false when the buffer is full, onDrain follows`, async () => {
    await using network = await open();
    const [near, far] = await network.pair();
    far.connection.pause();
    assert.equal(hand(near, [new ArrayBuffer(100)]), true);
    assert.equal(hand(near, [new ArrayBuffer(40_000_000)]), false);
    assert.ok(near.connection.bufferedBytes >= 40_000_000, `${near.connection.bufferedBytes}`);
    near.connection.write(pattern(1, 1));
    assert.deepEqual([far.handed.length, near.drains], [0, 0]);
    far.connection.resume();
    await eventually(() => near.drains > 0 && near.connection.bufferedBytes === 0, {
      what: "a drain",
    });
    await eventually(() => far.length === MAGIC.length + 1, { what: "the byte behind" });
    assert.deepEqual(far.handed.map(({ buffer }) => buffer.byteLength), [100, 40_000_000]);
  });

  anyTest(`${name}: close sends the buffers before it; later ones are lost`, async () => {
    await using network = await open();
    const [near, far] = await network.pair();
    hand(near, [bufferOf(pattern(90_000, 4))]);
    near.connection.close();
    const late = new ArrayBuffer(8);
    assert.equal(hand(near, [late]), true);
    assert.ok(late.detached);
    await eventually(() => far.closes === 1 && near.closes === 1, { what: "both ends closed" });
    assert.deepEqual(handedBytes(far), [[...pattern(90_000, 4)]]);
  });
}
