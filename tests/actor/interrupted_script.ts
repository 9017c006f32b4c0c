/**
 * Ends actors whose methods have left calls behind, and prints each case that the program survives.
 * The argument `thread` runs the actors in a worker thread.
 */

import process from "node:process";
import * as pul from "../../mod.ts";
import { Forgetful, LEFT_BEHIND, Slow } from "./interrupted_actors.ts";

const options = { addr: "127.0.0.1:0", storage: "memory", logger: pul.silentLogger } as const;
const system = await pul.init(options);
const slow = await Slow.spawn({ name: "slow" });
await using pool = await Slow.pool({ size: 1 });
const isThread = process.argv[2] === "thread";
const placement = isThread ? "worker" : "local";
const witness = await Slow.spawn({ placement });
const farOff = await Forgetful.spawn({ placement: isThread ? "local" : "worker" });

for (const what of Object.keys(LEFT_BEHIND)) {
  if (isThread && (what === "a pool" || what === "an entity")) continue;
  for (const end of ["kill", "kill in a stream", "restart"]) {
    // To a callee in another thread, the end of a worker's stream is a caller that gives up.
    if (isThread && end === "kill in a stream" && what === "a call of a call") continue;
    const restartPolicy = end === "restart" ? "on-failure" : "never";
    const actor = await Forgetful.spawn({ placement, restartPolicy });
    const callees = { slow, farOff, ...!isThread && { pool } };
    const left = end === "kill in a stream"
      ? Array.fromAsync(actor.leaveInStream(what, callees))
      : actor.leave(what, callees);
    const running = left.catch(() => {});
    await actor.hasLeft();
    if (what === "a call of a call") await farOff.hasLeft();
    await (end === "restart" ? actor.fail().catch(() => {}) : actor.$kill());
    await running;
    for (let turns = 0; turns < 5; turns++) await new Promise((resolve) => setImmediate(resolve));
    await Promise.all([witness.ping(), farOff.ping()]);
  }
  process.stdout.write(`${what}\n`);
}
await Promise.all([slow.$kill(), farOff.$kill()]);
await system.shutdown();
