/** Lets a test reset the connections of one node and fail its dials, while the node lives. */

import * as pul from "../../mod.ts";

/** What stands between one node and the network, as a proxy does. */
export class FaultyPath {
  /** The codes with which the node's next dials fail. */
  codes: string[] = [];
  dials = 0;
  readonly #connections: pul.Connection[] = [];

  /** Makes the transport for the node. */
  wrap(inner: pul.Transport): pul.Transport {
    const added = (connection: pul.Connection) => {
      this.#connections.push(connection);
      return connection;
    };
    return {
      ...inner,
      listen: (options) =>
        inner.listen({ ...options, accept: (one) => options.accept(added(one)) }),
      dial: async (address, options) => {
        this.dials++;
        const code = this.codes.shift();
        if (code === undefined) return added(await inner.dial(address, options));
        const cause = Object.assign(new Error("the dial has failed"), { code });
        const fields = { kind: "node-unreachable", retryable: true, cause } as const;
        throw new pul.PulsingRuntimeError("Cannot reach node: it is a test", fields);
      },
    };
  }

  /** Ends the connections to one host, or all of them. */
  reset(host?: string): void {
    for (const connection of this.#connections) {
      if (host === undefined || connection.remoteAddress.startsWith(`${host}:`)) connection.abort();
    }
  }
}
