/** `PortConnection` passes the tests of all transports, and some of its own. */

import assert from "node:assert/strict";
import { MessageChannel } from "node:worker_threads";
import { parseHostPort } from "../../../lib/base/address.ts";
import { PulsingRuntimeError } from "../../../lib/base/errors.ts";
import type {
  ConnectionHandler,
  ListenOptions,
  Transport,
} from "../../../lib/base/contracts/transport.ts";
import { PortConnection } from "../../../transports/threads/message_port.ts";
import { eventually, test } from "../../harness.ts";
import { transportContract } from "./transport_contract.ts";

transportContract("message port", portTransport, "buffers");

/** A transport that connects ports by addresses, which they do not have themselves. */
function portTransport(): Transport {
  const listeners = new Map<string, ListenOptions>();
  let lastPort = 0;
  return {
    name: "message port",
    listen(options) {
      const address = options.address.replace(/:0$/, () => `:${++lastPort}`);
      if (listeners.has(address)) {
        return Promise.reject(
          new PulsingRuntimeError("Cannot listen: taken", { kind: "listen-failed" }),
        );
      }
      listeners.set(address, options);
      const close = () => {
        if (listeners.get(address) === options) listeners.delete(address);
        return Promise.resolve();
      };
      return Promise.resolve({ address, close, [Symbol.asyncDispose]: close });
    },
    async dial(address, { signal } = {}) {
      parseHostPort(address);
      signal?.throwIfAborted();
      const listener = listeners.get(address);
      if (listener === undefined) {
        throw new PulsingRuntimeError("Cannot reach node: nobody listens", {
          kind: "node-unreachable",
          retryable: true,
        });
      }
      const { port1, port2 } = new MessageChannel();
      const near = new PortConnection(port1, address);
      queueMicrotask(() => listener.accept(new PortConnection(port2, "port")));
      return await Promise.resolve(near);
    },
  };
}

/** Makes both ends of a channel; `got` has what the far end received, in order. */
function pair(): { near: PortConnection; far: PortConnection; got: unknown[]; drains: number[] } {
  const { port1, port2 } = new MessageChannel();
  const [near, far] = [new PortConnection(port1, "far"), new PortConnection(port2, "near")];
  const got: unknown[] = [];
  const drains: number[] = [];
  const handler = {
    onBytes: (bytes: Uint8Array) => void got.push(bytes.length),
    onHanded: (buffers: readonly ArrayBuffer[]) => void got.push(buffers),
    onDrain: () => {},
    onClose: (error?: Error) => void got.push(error ?? "closed"),
  };
  far.start(handler as ConnectionHandler);
  const onDrain = () => void drains.push(near.bufferedBytes);
  near.start({ onBytes() {}, onDrain, onClose: () => void got.push("near closed") });
  return { near, far, got, drains };
}

test("message port: buffers are handed over in order with bytes", async () => {
  const { near, got } = pair();
  const buffers = [new ArrayBuffer(3), new ArrayBuffer(0), new ArrayBuffer(70_000)];
  near.write(new Uint8Array(5));
  near.hand(new Uint8Array(7), buffers);
  near.write(new Uint8Array(6));
  near.close();
  await eventually(() => got.includes("closed") && got.includes("near closed"));
  const [before, beside, handed, after] = got.filter((one) => one !== "near closed");
  assert.deepEqual([before, beside, after], [5, 7, 6]);
  assert.deepEqual((handed as ArrayBuffer[]).map((one) => one.byteLength), [3, 0, 70_000]);
  assert.deepEqual(buffers.map((one) => one.byteLength), [0, 0, 0]);
});

test("message port: bytes of any length arrive unchanged", async () => {
  const { port1, port2 } = new MessageChannel();
  const [near, far] = [new PortConnection(port1, "far"), new PortConnection(port2, "near")];
  const sent: string[] = [];
  const got: Uint8Array[] = []; // compared later: the arrays must not change
  far.start({ onBytes: (bytes) => void got.push(bytes), onDrain() {}, onClose() {} });
  near.start({ onBytes() {}, onDrain() {}, onClose() {} });
  for (const length of [1, 2, 251, 252, 253, 256, 257, 1_000, 16_384, 40_000]) {
    const bytes = Uint8Array.from({ length }, (_, index) => 255 - index * 7);
    sent.push(bytes.toHex());
    near.write(bytes);
  }
  await eventually(() => got.length === sent.length);
  assert.deepEqual(got.map((bytes) => bytes.toHex()), sent);
  near.abort();
});

test("message port: buffers count as buffered until the other side has read them", async () => {
  const { near, far, drains, got } = pair();
  far.pause();
  assert.equal(near.hand(new Uint8Array(0), [new ArrayBuffer(2_000_000)]), false);
  assert.equal(near.bufferedBytes, 2_000_000);
  far.resume();
  await eventually(() => drains.length === 1 && near.bufferedBytes === 0);
  near.abort();
  await eventually(() => got.includes("closed") && got.includes("near closed"));
});

test("message port: a writer that waits gets credit for the last bytes too", async () => {
  const { near, far, got, drains } = pair();
  far.pause();
  assert.equal(near.write(new Uint8Array(1_048_575)), true);
  assert.equal(near.write(new Uint8Array(1)), false);
  assert.equal(near.write(new Uint8Array(100_000)), false);
  far.resume();
  await eventually(() => drains.length === 1 && near.bufferedBytes === 0);
  near.abort();
  await eventually(() => got.includes("closed") && got.includes("near closed"));
});

test("message port: many small writes that are read do not fill the buffer", async () => {
  const { port1, port2 } = new MessageChannel();
  const [near, far] = [new PortConnection(port1, "far"), new PortConnection(port2, "near")];
  let taken = 0;
  far.start({ onBytes: () => void taken++, onDrain() {}, onClose() {} });
  near.start({ onBytes() {}, onDrain() {}, onClose() {} }, 5_000);
  for (let n = 1; n <= 50; n++) {
    near.write(new Uint8Array(1_000));
    await eventually(() => taken === n && near.bufferedBytes < 5_000);
  }
  near.abort();
});

test("message port: credit for the last bytes comes with the next message", async () => {
  const { near, far, got } = pair();
  near.write(new Uint8Array(10));
  await eventually(() => got.includes(10));
  far.write(new Uint8Array(20));
  await eventually(() => near.bufferedBytes === 0);
  far.close();
  await eventually(() => got.includes("closed") && got.includes("near closed"));
});
