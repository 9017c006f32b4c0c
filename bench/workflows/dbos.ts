/**
 * DBOS on Node. Its argument is the folder with the socket of PostgreSQL.
 *
 * @module
 */

import process from "node:process";
import { obey, stepsASecond } from "./commands.ts";
import { load } from "./packages.ts";

const { DBOS } = load("@dbos-inc/dbos-sdk");

const count = DBOS.registerWorkflow(async (steps: number) => {
  let sum = 0;
  while (sum < steps) sum = await DBOS.runStep(() => Promise.resolve(sum + 1), { name: "add" });
  return sum;
}, { name: "count" });

DBOS.setConfig({
  name: "bench",
  systemDatabaseUrl: `postgresql://bench@localhost/postgres?host=${process.argv.at(-1)}`,
  runAdminServer: false,
  enableOTLP: false,
  logLevel: "error",
});
await DBOS.launch();
await obey({
  steps: stepsASecond((id, steps) => DBOS.withNextWorkflowID(id, () => count(steps))),
});
