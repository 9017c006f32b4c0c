/** A workflow on a real node whose runs a test can pause. */

import * as pul from "../../mod.ts";
import { eventually } from "../harness.ts";

interface Orders {
  readonly runs: pul.Workflows<[]>;
  /** Starts runs one after another, and waits until each waits for the event `"go"`. */
  start(...ids: pul.EntityKey[]): Promise<void>;
  /** Breaks the code for these runs, and waits until they are paused. */
  pause(...ids: pul.EntityKey[]): Promise<void>;
  mend(): void;
}

/** The run `"parent"` waits for a child instead. The error has markup and a control character. */
export function declareOrders(
  system: pul.ActorSystem,
  storage: Pick<pul.WorkflowOptions, "backend" | "storagePath" | "backendOptions"> = {
    backend: "memory",
  },
): Orders {
  const broken = new Set<string>();
  const runs = pul.workflow("order", async (run) => {
    if (broken.has(`${run.id}`)) throw new TypeError("a <b>secret\x1b[2J");
    if (run.id === "parent") await run.child("part", pul.workflow("order"));
    else await run.waitFor("go");
  }, { ...storage, system, idleMs: 1 });
  return {
    runs,
    async start(...ids) {
      for (const id of ids) {
        await runs.at(id).start();
        await eventually(async () => (await runs.at(id).status()).state === "waiting");
      }
    },
    async pause(...ids) {
      const host = (await system.resolve("system/entities/workflow-order")).asAny();
      for (const id of ids) {
        await eventually(async () => (await host["inspect"](id))?.isAwake === false);
        broken.add(`${id}`);
        await runs.at(id).send("replay", null);
        await eventually(async () => (await runs.at(id).status()).paused !== undefined);
      }
    },
    mend: () => broken.clear(),
  };
}
