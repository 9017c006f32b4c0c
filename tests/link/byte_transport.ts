/** Transports whose connections carry bytes only, so that large messages go in chunks. */

import type {
  Connection,
  ConnectionHandler,
  Transport,
} from "../../lib/base/contracts/transport.ts";

/** The same transport without `hand`. */
export function bytesOnly(transport: Transport): Transport {
  return { ...wrapped(transport, bytesOf), name: `${transport.name}, bytes only` };
}

/**
 * The same transport, which writes over each piece that it is given back.
 *
 * @param onReleased Told whether it was one that the handler was given, and not a part of one.
 */
export function reusing(transport: Transport, onReleased: (isWhole: boolean) => void): Transport {
  return wrapped(transport, (connection) => {
    const given = new WeakSet<Uint8Array>();
    return Object.assign(bytesOf(connection), {
      start: (handler: ConnectionHandler, highWaterBytes?: number) => {
        const onBytes = (bytes: Uint8Array) => {
          const piece = new Uint8Array(bytes); // the other side has the first one
          given.add(piece);
          handler.onBytes(piece);
        };
        const onDrain = () => handler.onDrain();
        const onClose = (error?: Error) => handler.onClose(error);
        connection.start({ onBytes, onDrain, onClose }, highWaterBytes);
      },
      release: (piece: Uint8Array) => {
        onReleased(given.has(piece));
        new Uint8Array(piece.buffer).fill(0xee);
      },
    });
  });
}

/** The same transport, with each connection replaced. */
export function wrapped(
  transport: Transport,
  wrap: (connection: Connection) => Connection,
): Transport {
  return {
    ...transport,
    listen: ({ accept, ...options }) =>
      transport.listen({ ...options, accept: (connection) => accept(wrap(connection)) }),
    dial: async (address, options) => wrap(await transport.dial(address, options)),
  };
}

function bytesOf(connection: Connection): Connection {
  return {
    remoteAddress: connection.remoteAddress,
    get bufferedBytes() {
      return connection.bufferedBytes;
    },
    start: (handler, highWaterBytes) => connection.start(handler, highWaterBytes),
    write: (bytes, onTaken) => connection.write(bytes, onTaken),
    pause: () => connection.pause(),
    resume: () => connection.resume(),
    close: () => connection.close(),
    abort: () => connection.abort(),
  };
}
