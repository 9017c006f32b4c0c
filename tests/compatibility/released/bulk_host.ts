/** A node with runs that wait, and fail at their event. Today and the releases run this file. */

import type { ActorSystem } from "../../../mod.ts";
import { pul, startSystem } from "./package.ts";

interface Host {
  readonly system: ActorSystem;
  fail(id: string): Promise<void>;
}

export async function start(storagePath: string): Promise<Host> {
  const system = await startSystem();
  const runs = pul.workflow("w", async (run) => {
    throw new Error(await run.waitFor<string>("fail"));
  }, { system, storagePath });
  for (const id of ["a", "b", "c"]) await runs.at(id).start();
  return {
    system,
    async fail(id) {
      await runs.at(id).send("fail", "broken");
      await runs.at(id).result().catch(() => {});
    },
  };
}
