/**
 * A step for which a rate limit has reserved room while its run had no slot. If the killed node
 * writes the scene too, the step comes there after the room has gone.
 */

import { pul } from "../../released/package.ts";
import { assertCalls, reach, type Scene, type Stage, type Writer } from "../scene.ts";
import { MONTH_MS } from "../times.ts";

/** The first node's window. The second step must ask within it, on however busy a machine. */
const SHORT_MS = 5_000;

export function declare(stage: Stage, writer: Writer): Scene {
  const { node, place, calls } = stage;
  const name = `search-${writer}`;
  let hasSlot = node !== "killed";

  const perMs = node === "stopped" ? SHORT_MS : MONTH_MS;
  const rateLimit = pul.rateLimit(name, { ...place, count: node === "today" ? 2 : 1, perMs });
  const searches = pul.workflow(name, async (run) => {
    await run.step("search", () => calls.push(`${run.id}`), { rateLimit });
  }, {
    ...place,
    concurrency: { key: (id) => `${id}`, perKey: (id) => id !== "slow" || hasSlot ? 1 : 0 },
  });
  const slow = searches.at("slow");

  return {
    async write() {
      await searches.at(node).start();
      await searches.at(node).result();
      if (node === "stopped") {
        await slow.start();
        await reach(slow, ({ steps }) => steps[0]?.rateLimit !== undefined);
        hasSlot = false;
        return await reach(slow, "queued");
      }
      hasSlot = true;
      await reach(slow, "running");
    },

    read: () => Promise.resolve({}), // it goes on at once

    async finish() {
      await slow.result();
      assertCalls(stage, ["slow"]);
    },
  };
}
