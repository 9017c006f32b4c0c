/**
 * How to cancel a call, with a timeout or an abort signal, and how the actor notices.
 *
 * @module
 */

// deno-lint-ignore-file no-console -- an example shows its output

import * as pul from "@pulsing/core";

const Job = pul.remote(
  class Job {
    seen: string[] = [];
    async work(name: string) {
      const { signal, deadlineMs } = pul.context();
      console.log(`${name}: has a deadline: ${deadlineMs !== undefined}`);
      await new Promise((resolve) => signal.addEventListener("abort", resolve, { once: true }));
      this.seen.push(`${name}: ${signal.reason.name}`);
    }
    reasons() {
      return this.seen;
    }
  },
);

await using system = await pul.actorSystem();
const job = await Job.spawn({ system });

try {
  await job.$with({ timeoutMs: 500 }).work("late");
} catch (error) {
  console.log("timeout:", pul.isPulsingError(error, "timeout"), String(error));
}

const user = new AbortController();
const call = job.$with({ signal: user.signal }).work("unwanted");
await job.reasons(); // is handled after the other call, so that one has begun now
user.abort();
try {
  await call;
} catch (error) {
  console.log("aborted:", error === user.signal.reason);
}

console.log("the actor saw:", (await job.reasons()).join(", "));
