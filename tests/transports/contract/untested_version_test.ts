/** On a newer runtime than ours, all bytes go through the socket's stream. */

import assert from "node:assert/strict";
import { PassThrough } from "node:stream";
import type { Transport } from "../../../lib/base/contracts/transport.ts";
import { isTestedRuntime } from "../../../lib/base/platform/runtime.ts";
import { SocketConnection } from "../../../transports/sockets/socket_connection.ts";
import { tcp } from "../../../transports/tcp.ts";
import { test } from "../../harness.ts";
import { pretendUserAgent } from "../../tools/user_agent.ts";
import { makeCredentials, withCredentials } from "./secured_transport.ts";
import { socketContract } from "./socket_contract.ts";

let listeners = 0;
let pretended: Disposable;

/** The same transport. While it listens, the runtime reports a later version. */
function onLaterVersion(transport: Transport): Transport {
  const value = navigator.userAgent.replace(/\/.*/, "/99.0.0");
  const restore = () => {
    if (--listeners === 0) pretended[Symbol.dispose]();
  };
  return {
    ...transport,
    async listen(options) {
      const listener = await transport.listen(options);
      if (listeners++ === 0) pretended = pretendUserAgent(value);
      assert.ok(!isTestedRuntime());
      let closed: Promise<void> | undefined;
      const close = listener.close.bind(listener);
      return Object.assign(listener, { close: () => closed ??= close().finally(restore) });
    },
  };
}

test("a later version keeps the methods of its TLS sockets, and the buffers that they read", async () => {
  const listener = await onLaterVersion(tcp()).listen({
    address: "127.0.0.1:0",
    handshakeTimeoutMs: 1_000,
    accept() {},
  });
  try {
    const socket = new PassThrough();
    const { push, pause } = socket;
    const connection = new SocketConnection(socket, { remoteAddress: "peer", trust: "trusted" });
    connection.start({ onBytes() {}, onDrain() {}, onClose() {} });
    assert.deepEqual([socket.push, socket.pause], [push, pause]);
    const piece = new Uint8Array(8);
    connection.release(piece);
    assert.equal(piece.length, 8);
    connection.abort();
  } finally {
    await listener.close();
  }
});

const credentials = await makeCredentials();

socketContract("tcp through the stream", () => onLaterVersion(tcp()));
socketContract(
  "tcp over TLS through the stream",
  () => onLaterVersion(withCredentials(tcp(), credentials)),
);
