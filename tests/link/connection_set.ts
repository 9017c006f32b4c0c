/** The connections of one node, which can be cut. */

import type { Connection } from "../../lib/base/contracts/transport.ts";

/** Connections from when they are added until they have ended. */
export class ConnectionSet {
  readonly #open = new Set<Connection>();

  /** How many have not ended. */
  get size(): number {
    return this.#open.size;
  }

  /** Takes a connection in that was not started. */
  add(connection: Connection): void {
    this.#open.add(connection);
    const start = connection.start.bind(connection);
    connection.start = (handler, highWaterBytes) =>
      start({
        onBytes: (bytes) => handler.onBytes(bytes),
        onHanded: (buffers) => handler.onHanded?.(buffers),
        onDrain: () => handler.onDrain(),
        onClose: (error) => {
          this.#open.delete(connection);
          handler.onClose(error);
        },
      }, highWaterBytes);
  }

  /** Ends all of them at once; new ones can be made. */
  cut(): void {
    for (const connection of this.#open) connection.abort();
  }
}
