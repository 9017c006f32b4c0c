/** A gateway of the second release, with an actor that tells its trace: prints its address. */

import type * as gateways from "../../../lib/gateway/mod.ts";
import { entry, pul } from "./package.ts";

const { gateway } = await entry<typeof gateways>("gateway");
const door = gateway({ actors: { desk: ["trace"] } });
const system = await pul.actorSystem({ addr: "127.0.0.1:0", http: door.fetch });
class Desk {
  trace(): string {
    return pul.context().traceparent.slice(3, 35);
  }
}
await system.spawnClass(Desk, { name: "desk" });
// deno-lint-ignore no-console -- the first line is what the test waits for
console.log(system.addr);
