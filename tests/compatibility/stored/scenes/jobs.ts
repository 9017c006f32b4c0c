/** Jobs that are done, dead, removed, delayed, waiting for a retry, running and waiting. */

import assert from "node:assert/strict";
import { assertCalls, hang, type Scene, type Stage, until, VALUE } from "../scene.ts";
import { MONTH_MS, SOON_MS } from "../times.ts";

const GROUP = "workers";
/** Today's node waits this long for the killed worker. A shorter lease lapses on a busy machine. */
const LEASE_MS = 3_000;

export function declare(stage: Stage): Scene {
  const { system: { queue }, storage, calls } = stage;
  const options = { ...storage, numBuckets: 1 };
  const deadLetters = () => queue.deadLetters("mails", storage);

  return {
    async write() {
      const writer = await queue.write("mails", options);
      const put = (jobId: string, more = {}) => writer.put({ value: VALUE }, { jobId, ...more });
      const reader = await queue.read("mails", { group: GROUP });
      const putAndTake = async (jobId: string) => {
        await put(jobId);
        return (await reader.take({ wait: true }))[0]!;
      };
      await put("delayed", { delayMs: SOON_MS });
      await put("long delayed", { delayMs: MONTH_MS });
      if (stage.has("0.5.0")) {
        await put("removed", { delayMs: SOON_MS });
        assert.ok(await writer.remove("removed"));
      }
      await (await putAndTake("done")).ack();
      await (await putAndTake("dead")).fail(new RangeError("no address"));
      if (stage.has("0.8.0")) {
        await (await putAndTake("discarded")).fail(new RangeError("no name"));
        assert.ok(await (await deadLetters()).remove("discarded"));
      }
      await (await putAndTake("retried")).retry({ delayMs: SOON_MS });
      await reader.close();
      await put("running");
      await queue.work("mails", (_, { jobId, attempt }) => {
        calls.push(`${jobId} ${attempt}`);
        return hang();
      }, { ...options, concurrency: 1, leaseMs: LEASE_MS });
      await until(() => calls.length > 0);
      await put("waiting");
      await writer.flush();
    },

    async read() {
      await using writer = await queue.write("mails", options);
      const { records, groups } = await writer.stats();
      const dead = (await (await deadLetters()).list()).map((job) => {
        const { jobId, group, offset, value, attempts, failedAt, error: { name, message } } = job;
        return { jobId, group, offset, value, attempts, failedAt, error: { name, message } };
      });
      const { waiting, delayed, running } = groups[GROUP]!;
      return { records, dead, open: waiting + delayed + running };
    },

    async finish() {
      await using writer = await queue.write("mails", options);
      await writer.put({}, { jobId: "done" }); // its id is known, so it is not stored again
      assert.ok(await (await deadLetters()).retry("dead"));
      await using _worker = await queue.work("mails", (record, { jobId, attempt }) => {
        calls.push(`${jobId} ${attempt}`);
        assert.deepEqual(record, { value: VALUE });
      }, { ...options, attempts: 5 });
      await until(async () => {
        const { waiting, running, delayed, dead } = (await writer.stats()).groups[GROUP]!;
        assert.deepEqual([waiting, running, delayed, dead], [0, 0, 1, 0]);
        return true;
      });
      assertCalls(stage, ["dead 1", "delayed 1", "retried 2", "running 2", "waiting 1"]);
    },
  };
}
