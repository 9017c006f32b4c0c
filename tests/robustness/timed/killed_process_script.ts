/** A node of `killed_process_test.ts`. It hosts one entity class, stored in the given folder. */

import process from "node:process";
import { joinTestCluster } from "../../../lib/testing/mod.ts";
import * as pul from "../../../mod.ts";

/** An entity that counts its calls. */
export class Tally {
  state = { count: 0 };

  add(): { count: number; nodeId: string } {
    this.state.count++;
    return { count: this.state.count, nodeId: pul.context().system.nodeId };
  }
}

if (import.meta.main) {
  const storage = `sqlite:${process.argv[2]}`;
  const system = await joinTestCluster({ storage, logger: pul.silentLogger });
  pul.entity(Tally, { name: "Tally", system });
}
