/** The checker of jobs finds each kind of broken promise. */

import assert from "node:assert/strict";
import { test } from "../../harness.ts";
import { checkJobs } from "./job_checker.ts";
import type { QueueEntry } from "./queue_history.ts";

/** Steps as `step number flag`, and the rule that they break. */
const STORIES = {
  "put 0, put 0, begun 1, thrown 1, begun 2, aborted 2, begun 3, done 3, acked 3": "",
  "put 0, begun 1, begun 2, aborted 1 wasPaused, begun 3, dead 3": "",
  "put 0, begun 1, aborted 1": "job lost",
  "stuck 0": "job stuck",
  "begun 1 isEarly": "job early",
  "begun 4": "too many attempts",
  "dead 2": "given up early",
  "begun 1, begun 1": "attempt repeated",
  "begun 1 start, aborted 1 start, begun 1, acked 1": "",
  "begun 1 start, begun 1, begun 1": "attempt repeated",
  "begun 1 start, begun 1, done 1 start": "two leases",
  "put 0, put 1, done 1": "id taken twice",
  "begun 1, done 1, begun 2, acked 1": "ack without a lease",
  "begun 1, aborted 1, acked 1": "ack without a lease",
  "begun 1, begun 2, aborted 1": "two leases",
};

test("the checker of jobs names the rule that a history breaks", () => {
  for (const [story, rule] of Object.entries(STORIES)) {
    const history = story.split(", ").map((text, atMs) => {
      const [step, place, flag = ""] = text.split(" ");
      return {
        kind: "job",
        jobId: "j",
        who: "w",
        step,
        place,
        attempt: Number(place),
        [flag]: true,
        atMs,
      } as QueueEntry;
    });
    assert.equal(
      checkJobs(history, { keeps: "put", isOneLog: true }).map(({ rule }) => rule).join(),
      rule,
      story,
    );
  }
});
