/** `gossip.trustRefusals` in one cluster with nodes of a release that does not know it. */

import * as pul from "../../../mod.ts";
import { eventually, runtime } from "../../harness.ts";
import { startNode } from "./node_process.ts";
import { test } from "./release.ts";
import type { start } from "./visited_host.ts";

const PROGRAM = new URL("./visited_host.ts", import.meta.url);
/** No suspicion ends during the test, so only a refusal can lead to a death. */
const PATIENT = { suspicionMultiplier: 1_000 };

for (const release of runtime === "deno" ? ["0.6.0"] as const : []) {
  test(`a killed node of ${release} is dead by its refusal, also for another one`, async () => {
    const gossip = { ...PATIENT, trustRefusals: true };
    await using system = await pul.actorSystem({
      addr: "127.0.0.1:0",
      gossip,
      logger: pul.silentLogger,
    });
    const options = { seeds: [system.addr!], gossip: PATIENT };
    await using witness = await startNode<typeof start>(release, PROGRAM, options);
    await using victim = await startNode<typeof start>(release, PROGRAM, options);
    await eventually(async () => await witness.host.statusAt(victim.addr) === "alive");
    await victim[Symbol.asyncDispose]();
    await eventually(async () => await witness.host.statusAt(victim.addr) === "dead");
  });
}
