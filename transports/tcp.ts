/**
 * The TCP transport, with TLS when the nodes have a passphrase.
 *
 * It uses `node:net` on all runtimes; "Sockets" in docs/internals/architecture.md says why.
 *
 * @module
 */

import type { Transport } from "../lib/contracts/transport.ts";
import { LateModule } from "../lib/world/late_module.ts";

/** A system without an address needs no sockets, and `node:net` is slow to load. */
const sockets = new LateModule(() => import("./tcp_sockets.ts"));

/**
 * Makes the default transport: nodes connect over TCP.
 *
 * The port of a node also answers HTTP requests, such as `GET /health`, and accepts nodes that use
 * {@link websocket}.
 *
 * @category Transports
 *
 * @example Two nodes over TCP
 * ```ts
 * import * as pul from "@pulsing/core";
 * import assert from "node:assert/strict";
 *
 * await using node = await pul.actorSystem({ addr: "127.0.0.1:0", transport: pul.tcp() });
 * const health = await fetch(`http://${node.addr}/health`);
 * assert.equal((await health.json()).status, "ok");
 * ```
 */
export function tcp(): Transport {
  return {
    name: "tcp",
    loadCertifier: async () => await (sockets.loaded ?? await sockets.load()).loadCertifier(),
    listen: async (options) => await (sockets.loaded ?? await sockets.load()).listen(options),
    dial: async (...dial) => await (sockets.loaded ?? await sockets.load()).dial(...dial),
    lookup: async (...name) => await (sockets.loaded ?? await sockets.load()).lookup(...name),
  };
}
