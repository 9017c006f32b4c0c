/** What releases store in files or in memory. `check nats` and `check postgres` have the servers. */

import { runtime } from "../../../harness.ts";
import { temporaryFolder } from "../../../tools/temporary_folder.ts";
import { isLong } from "../../../tools/test_length.ts";
import { ALL_CHECKS, backendTests, type CheckChoice } from "./backend_tests.ts";

// The short form opens what each release has stored, and shares a cluster with the newest.
// "newFeatures" and "repairs" need a node that lacks what the next release has added.
const ON_SQLITE: CheckChoice = isLong ? ALL_CHECKS : {
  "0.2.0": ["crash"],
  "0.3.0": ["storedTeams", "replay"],
  "0.4.0": ["storedChats", "paused", "newFeatures"],
  "0.5.0": ["storedApp", "repairs"],
  "0.6.0": ["storedRepairs", "stuckChats"],
};
const SHARING = ["handOver", "handBack", "shareJobs", "finding"] as const;
const SHARING_TEAMS = [...SHARING, "handOverTeams", "handBackTeams"] as const;
const SHARING_CHATS = [...SHARING_TEAMS, "handOverChats", "handBackChats", "packOutputs"] as const;
const IN_MEMORY: CheckChoice = isLong
  ? {
    "0.2.0": SHARING,
    "0.3.0": SHARING_TEAMS,
    "0.4.0": SHARING_CHATS,
    "0.5.0": [...SHARING_CHATS, "handOverApp", "handBackApp"],
    "0.6.0": [...SHARING_CHATS, "handOverApp", "handBackApp"],
  }
  : {
    "0.2.0": [],
    "0.3.0": [],
    "0.4.0": [],
    "0.5.0": [],
    "0.6.0": ["handBackApp", "handBackChats"],
  };

// Each check starts several processes, so the short form runs a choice of them, and only on Deno.
if (isLong || runtime === "deno") {
  backendTests("sqlite", ON_SQLITE, async (stack) => {
    const folder = stack.use(await temporaryFolder());
    return { backend: "sqlite", storagePath: folder.path };
  });
  backendTests("memory", IN_MEMORY, () => Promise.resolve({ backend: "memory" }));
}
