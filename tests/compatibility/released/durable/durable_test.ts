/** What 0.2.0 stores in files or in memory. `check nats` and `check postgres` have the servers. */

import { runtime } from "../../../harness.ts";
import { temporaryFolder } from "../../../tools/temporary_folder.ts";
import { isLong } from "../../../tools/test_length.ts";
import { ALL_CHECKS, backendTests, type CheckName } from "./backend_tests.ts";

const ON_SQLITE: readonly CheckName[] = isLong
  ? ALL_CHECKS
  : ["handOver", "crash", "exports", "finding", "force", "teams", "storedJobs", "queues"];
const IN_MEMORY: readonly CheckName[] = isLong
  ? ["handOver", "handBack", "shareJobs", "finding"]
  : ["handBack", "shareJobs"];

// Each check starts several processes, so the short form runs a choice of them, and only on Deno.
if (isLong || runtime === "deno") {
  backendTests("sqlite", ON_SQLITE, async (stack) => {
    const folder = stack.use(await temporaryFolder());
    return { backend: "sqlite", storagePath: folder.path };
  });
  backendTests("memory", IN_MEMORY, () => Promise.resolve({ backend: "memory" }));
}
