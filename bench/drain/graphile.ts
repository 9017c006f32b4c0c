/** graphile-worker in the drain bench, with the batching that its manual recommends. */

import { createRequire } from "node:module";
import { join } from "node:path";
import process from "node:process";
import { obey } from "../workflows/commands.ts";
import { FOLDER } from "./packages.ts";
import { CONCURRENCY, type Contestant, workload } from "./workload.ts";

const { Logger, makeWorkerUtils, run } = createRequire(join(FOLDER, "package.json"))(
  "graphile-worker",
);
const BATCHING = { localQueue: { size: 500 }, completeJobBatchDelay: 0, failJobBatchDelay: 0 };
const COUNT = "SELECT count(*)::int FROM graphile_worker._private_jobs";

let queue: Contestant;

await obey({
  ...workload(() => queue),
  async open(connectionString: string) {
    const log = (level: string, text: string) => level === "error" && process.stderr.write(text);
    const options = { connectionString, logger: new Logger(() => log) };
    const utils = await makeWorkerUtils(options);
    await utils.migrate();
    const count = (client: { query(text: string): unknown }) => client.query(COUNT);
    queue = {
      put: (task) => utils.addJob("job", task),
      putList: (tasks) => utils.addJobs(tasks.map((payload) => ({ identifier: "job", payload }))),
      left: async () => (await utils.withPgClient(count)).rows[0].count,
      async work(job) {
        const runner = await run({
          ...options,
          taskList: { job },
          parsedCronItems: [],
          noHandleSignals: true,
          concurrency: CONCURRENCY,
          preset: { worker: BATCHING },
        });
        return () => runner.stop();
      },
    };
  },
});
