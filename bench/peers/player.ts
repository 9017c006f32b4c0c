/**
 * A process of one contestant.
 *
 * `player.ts <contestant> serve|remote|worker|local <address>`. A server sends its address. The
 * others get messages of the form "<row> <milliseconds>", and answer with the number of operations.
 *
 * @module
 */

import process from "node:process";
import type { Contestant, Session } from "./contestant.ts";
import { ROWS } from "./rows.ts";

const [, , name, role, address = ""] = process.argv;
const contestant: Contestant = await import(
  new URL(`contestants/${name}.ts`, import.meta.url).href
);
const opened = await contestant[role as keyof Contestant](address); // given by `rounds.ts`

process.on("disconnect", () => process.exit());
process.on("message", async (message) => {
  const [rowName, ms] = String(message).split(" ");
  const row = ROWS.find((row) => row.name === rowName);
  if (row === undefined) throw new Error(`Cannot run row "${rowName}": it is unknown`);
  const endsAt = performance.now() + Number(ms);
  let count = 0;
  // A row lists only contestants that have its part.
  while (performance.now() < endsAt) count += await row.run(opened as Session);
  process.send?.(count);
});
process.send?.(role === "serve" ? opened : "ready");
