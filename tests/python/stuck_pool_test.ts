/** Pools of Python classes whose members hang. */

import * as pul from "../../mod.ts";
import { eventually } from "../harness.ts";
import { mapHangingItems, type Parsing } from "../pool/hanging_items.ts";
import { BARE_PYTHON, isAlive, plainPythonTest } from "./interpreter.ts";

const file = new URL("hanging.py", import.meta.url);
const Parser = pul.python<Parsing & { pid(): number }, []>(file, "Parser", { python: BARE_PYTHON });

plainPythonTest(
  "a pool of a Python class maps 1 000 items of which 5 hang, and ends with all its members",
  async () => {
    await using system = await pul.actorSystem({ logger: pul.silentLogger });
    await using pool = await Parser.pool({ system, size: 2, stuckMs: 100 });
    const pids = await Promise.all(pool.$members().map((one) => one.pid()));
    await mapHangingItems(pool);
    await eventually(() => !pids.some(isAlive));
  },
  { tier: "slow" },
);
