/** The version of the rows in which a bucket stores the state of its jobs. */

import assert from "node:assert/strict";
import * as pul from "../../../mod.ts";
import { test } from "../../harness.ts";

/** Takes the jobs of a bucket whose rows have a version. `commits` outlives the node. */
async function takeJobs(backend: string, commits: Map<string, number>): Promise<void> {
  pul.registerBackend(backend, ({ purpose }) => ({
    end: 0,
    append(this: { end: number }, { count }) {
      this.end += count;
    },
    read: () => [],
    flush() {},
    commit(name, value) {
      if (purpose !== "state") commits.set(name, value);
    },
    committed: (name) => purpose === "state" ? 0 : commits.get(name) ?? 0,
    close() {},
  }));
  await using system = await pul.actorSystem({ storage: "memory", logger: pul.silentLogger });
  await using reader = await system.queue.read("q", { backend, numBuckets: 1, group: "workers" });
  await reader.take();
}

test("the jobs of an earlier release get today's version", async () => {
  const commits = new Map([["$state", 1]]);
  await takeJobs("earlier-jobs", commits);
  assert.equal(commits.get("$state"), 2);
});

test("the jobs of a later release are refused, and keep their version", async () => {
  const commits = new Map([["$state", 3]]);
  await assert.rejects(takeJobs("later-jobs", commits), { kind: "not-decodable" });
  assert.equal(commits.get("$state"), 3);
});
