/** A process of the check: a node with a station in its main thread and one in a worker thread. */

import process from "node:process";
import * as pul from "../../../mod.ts";
import { journalLogger } from "./journal.ts";
import type { NodePlan } from "./process_stage.ts";
import { Station } from "./station.ts";

const { name, role, seed, journal, limits }: NodePlan = JSON.parse(process.argv[2]!);

// Nothing here handles SIGTERM: a plain `init` has to.
const system = await pul.init({
  ...role === "member" && { addr: "127.0.0.1:0" },
  seeds: [seed],
  limits,
  workers: 2,
  storage: "memory",
  logger: journalLogger(journal, name),
});
const main = await system.spawnClass(Station, { args: [name, journal] });
const threads = role === "visitor" ? [] : [
  await system.spawnClass(Station, { args: [`${name}/thread`, journal], placement: "worker" }),
];
const reception = (await system.resolve("reception", { timeoutMs: 30_000 })).asAny();
await reception.arrive!(name, system.nodeId, [main, ...threads]);
setInterval(() => {}, 60_000); // a visitor does not keep its process alive
