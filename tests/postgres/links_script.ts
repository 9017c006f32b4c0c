/** An instance without a port for nodes. Each request adds to the counters that its path names. */

import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import * as pul from "../../mod.ts";
import { Counter } from "./nodes.ts";

await pul.init({ logger: pul.silentLogger });
const Counters = pul.entity(Counter, { name: "Counter" });
const server = createServer(async (request, response) => {
  const keys = String(request.url).slice(1).split(",");
  const counts = keys.map((key) => Counters.at(key).add().catch((error) => error.message));
  response.end(JSON.stringify(await Promise.all(counts)));
});
server.keepAliveTimeout = 0;
// deno-lint-ignore no-console -- the line is what the check waits for
server.listen(0, "127.0.0.1", () => console.log((server.address() as AddressInfo).port));
