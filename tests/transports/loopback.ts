/**
 * Ports of `127.0.0.1` that tests in other processes do not get in the way of.
 *
 * All are below the range from which the system serves port 0 and outgoing connections. A port of
 * that range may be given to any other socket as soon as it is closed.
 *
 * @module
 */

import { createServer } from "node:net";

/** A port on which nobody listens: for a seed that is gone, or a server that is told its port. */
export function freePort(): Promise<number> {
  return freePortIn(15_000, 20_000); // the nodes of a `ProcessCluster` begin above
}

/** The address of a {@link freePort}. */
export async function freeAddress(): Promise<string> {
  return `127.0.0.1:${await freePort()}`;
}

/**
 * A port for a listener that counts or records its connections. No node ever had it.
 *
 * Port 0 would not do: nodes of other tests keep dialling the ports of their dead members.
 */
export function quietPort(): Promise<number> {
  return freePortIn(10_000, 15_000);
}

async function freePortIn(first: number, end: number): Promise<number> {
  for (let tries = 0; tries < 1_000; tries++) {
    const port = first + Math.floor(Math.random() * (end - first));
    const isFree = await new Promise((resolve) => {
      const listener = createServer().once("error", () => resolve(false));
      listener.listen(port, "127.0.0.1", () => listener.close(() => resolve(true)));
    });
    if (isFree) return port;
  }
  throw new Error(`Cannot find a free port from ${first} on: all that were tried are in use`);
}
