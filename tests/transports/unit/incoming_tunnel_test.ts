/** What a node's port does with a WebSocket that is to carry TLS. */

import { type Duplex, PassThrough } from "node:stream";
import type { ConnectionHandler } from "../../../lib/base/contracts/transport.ts";
import { IncomingSockets } from "../../../transports/port/incoming_sockets.ts";
import { tunnelOf } from "../../../transports/sockets/tunnel.ts";
import { RecordingConnection } from "../../compatibility/vectors/recording_connection.ts";
import { eventually, test } from "../../harness.ts";

test("a tunnel that ends before its handshake is closed without waiting for the timeout", async () => {
  let handler: ConnectionHandler | undefined;
  const start = (given: ConnectionHandler) => void (handler = given);
  const tunnel = tunnelOf(Object.assign(new RecordingConnection(), { start }));
  const take = (_socket: Duplex, http: { onIdentified(): void; onTunnel(one: Duplex): void }) => {
    http.onIdentified();
    http.onTunnel(tunnel);
    handler!.onClose();
  };
  const sockets = new IncomingSockets({ handshakeTimeoutMs: 600_000 } as never, { take } as never);
  const socket = Object.assign(new PassThrough(), { setNoDelay() {} });
  sockets.take(socket as never, "peer", () => {});
  socket.write("GET / HTTP/1.1\r\n");
  await eventually(() => tunnel.destroyed, { what: "the end of the tunnel" });
});
