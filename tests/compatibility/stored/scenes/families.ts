/** Parents with their children, some of them retried, and runs that are queued under a limit. */

import assert from "node:assert/strict";
import { pul } from "../../released/package.ts";
import { assertCalls, byName, reach, type Scene, type Stage, statusOf } from "../scene.ts";
import { MONTH_MS } from "../times.ts";

/** They are started in this order, which is not that of their ids. */
const QUEUED = ["b", "c", "a"];

export function declare(stage: Stage): Scene {
  const { place, calls } = stage;
  /** The first node has an outage. The second one retries what has failed, where it can. */
  const hasOutage = stage.node === "stopped";
  const parentIds = ["answered", "cancelled", "failed", ...stage.has("0.4.0") ? ["retried"] : []];
  // The runs of an import arrive in the order of their ids, so they get no slot before its end.
  let isOpen = stage.node === "today" && stage.source !== "export";

  const children = pul.workflow("child", async (run, n: number) => {
    await run.step("charge", () => calls.push(`${run.id} charge`));
    await run.waitFor("packed");
    await run.step("ship", () => {
      if (hasOutage) throw new Error("503");
      calls.push(`${run.id} ship`);
    }, { attempts: 1 });
    return n;
  }, place);

  const parents = pul.workflow("parent", (run) => {
    const timeout = stage.has("0.4.0") && { timeoutMs: MONTH_MS };
    return Promise.all([1, 2].map((n) => run.child("item", children, { args: [n], ...timeout })));
  }, place);

  const limited = pul.workflow("limited", async (run) => {
    await run.step("work", () => calls.push(`work ${run.id}`));
  }, { ...place, concurrency: { key: () => "tenant", perKey: () => isOpen ? 1 : 0 } });

  const childOf = (id: string, n: number) => children.at([id, `item#${n}`]);

  async function begin(id: string): Promise<void> {
    await parents.at(id).start();
    for (const n of [1, 2]) await reach(childOf(id, n), "waiting");
  }

  /** The first child fails, and so the parent cancels the second. */
  async function fail(id: string): Promise<void> {
    await begin(id);
    await childOf(id, 1).send("packed");
    await reach(parents.at(id), "failed");
    await reach(childOf(id, 2), "cancelled");
  }

  async function retry(id: string): Promise<void> {
    await parents.at(id).retry();
    await reach(childOf(id, 2), "waiting");
    await untilFirstIsDone(id);
  }

  function untilFirstIsDone(id: string): Promise<void> {
    return reach(parents.at(id), ({ steps }) => steps[0]?.state === "done");
  }

  return {
    exported: { children, parents, limited },

    async write() {
      if (hasOutage) {
        for (const id of parentIds.slice(2)) await fail(id);
        return;
      }
      for (const id of ["answered", "cancelled"]) await begin(id);
      await childOf("answered", 1).send("packed");
      await untilFirstIsDone("answered");
      if (stage.has("0.4.0")) await retry("retried");
      for (const id of QUEUED) {
        await limited.at(id).start();
        await reach(limited.at(id), "queued");
        await new Promise((resolve) => setTimeout(resolve, 5)); // so that their times differ
      }
    },

    read: () =>
      byName(parentIds, (id) => {
        return Promise.all([parents.at(id), childOf(id, 1), childOf(id, 2)].map(statusOf));
      }),

    async finish() {
      await parents.at("cancelled").cancel();
      await assert.rejects(parents.at("cancelled").result(), { kind: "cancelled" });
      for (const n of [1, 2]) await reach(childOf("cancelled", n), "cancelled");
      await retry("failed");
      const ending = parentIds.filter((id) => id !== "cancelled");
      for (const id of ending) {
        await childOf(id, 2).send("packed");
        assert.deepEqual(await parents.at(id).result(), [1, 2]);
      }

      isOpen = true;
      await limited.at("new").start(); // the limit is read again for it
      const line = [...QUEUED, "new"];
      for (const id of line) await limited.at(id).result();
      const work = line.map((id) => `work ${id}`);
      assert.deepEqual(calls.filter((call) => call.startsWith("work")), work);
      assertCalls(stage, [
        "failed,item#1 ship",
        ...ending.map((id) => `${id},item#2 ship`),
        ...work,
      ]);
    },
  };
}
