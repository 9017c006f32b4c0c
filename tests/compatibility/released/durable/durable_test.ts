/** What releases store in files or in memory. `check nats` and `check postgres` have the servers. */

import { runtime } from "../../../harness.ts";
import { temporaryFolder } from "../../../tools/temporary_folder.ts";
import { isLong } from "../../../tools/test_length.ts";
import { ALL_CHECKS, backendTests, type CheckChoice } from "./backend_tests.ts";

const ON_SQLITE: CheckChoice = isLong ? ALL_CHECKS : {
  "0.2.0": ["handOver", "crash", "exports", "finding", "force", "teams", "storedJobs", "queues"],
  "0.3.0": [
    "crash",
    "storedJobs",
    "storedTeams",
    "exportedTeams",
    "handOverTeams",
    "versions",
    "rollBack",
    "parents",
    "replay",
  ],
};
const SHARING = ["handOver", "handBack", "shareJobs", "finding"] as const;
const IN_MEMORY: CheckChoice = isLong
  ? { "0.2.0": SHARING, "0.3.0": [...SHARING, "handOverTeams", "handBackTeams"] }
  : { "0.2.0": ["handBack", "shareJobs"], "0.3.0": ["handBackTeams"] };

// Each check starts several processes, so the short form runs a choice of them, and only on Deno.
if (isLong || runtime === "deno") {
  backendTests("sqlite", ON_SQLITE, async (stack) => {
    const folder = stack.use(await temporaryFolder());
    return { backend: "sqlite", storagePath: folder.path };
  });
  backendTests("memory", IN_MEMORY, () => Promise.resolve({ backend: "memory" }));
}
