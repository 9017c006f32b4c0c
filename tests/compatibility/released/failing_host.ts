/** A node whose jobs fail, and that reads a failed run. Today and the releases run this file. */

import type { ActorSystem } from "../../../mod.ts";
import { pul, startSystem } from "./package.ts";

interface Host {
  readonly system: ActorSystem;
  /** Hosts the workflow "w", and returns the code of the error of its run "r". */
  codeOfRun(storagePath: string): Promise<unknown>;
}

export async function start(seed: string): Promise<Host> {
  const system = await startSystem({ seeds: [seed] });
  await system.queue.work("q", function bounce() {
    throw new RangeError("bounced");
  }, { attempts: 1, numBuckets: 32 });
  return {
    system,
    codeOfRun: (storagePath) =>
      pul.workflow("w", () => {}, { system, storagePath }).at("r").result()
        .catch((error) => error.code),
  };
}
