/** An app with an entity, a run and jobs. Today and the releases run this same file. */

import type { ActorSystem } from "../../../mod.ts";
import { eventually } from "../../harness.ts";
import { pul, startSystem } from "./package.ts";

/** What tests let the node do. */
export interface ExportHost {
  readonly system: ActorSystem;
  fill(): Promise<void>;
  /** Finishes the work that `fill` has left, and tells what it has found and executed. */
  finish(): Promise<unknown>;
}

class Notes {
  state = { count: 0 };
  lines = pul.storedList<string>();
  add(line: string) {
    this.state.count++;
    this.lines.push(line);
  }
  async read() {
    return [this.state.count, ...await this.lines.slice()];
  }
}

/** What `startNode` calls. */
export async function start(storage: string): Promise<ExportHost> {
  const system = await startSystem({ storage });
  const steps: string[] = [];
  const notes = pul.entity(Notes, { system }).at("a");
  const order = pul.workflow("order", async (run) => {
    await run.step("charge", () => steps.push("charge"));
    await run.waitFor("approval");
    await run.step("ship", () => steps.push("ship"));
  }, { system }).at("a");
  const open = () => system.queue.write("mails", { numBuckets: 2 });
  return {
    system,
    async fill() {
      await notes.add("first");
      await order.start();
      await eventually(async () => (await order.status()).state === "waiting");
      await using writer = await open();
      await using reader = await system.queue.read("mails", { group: "all" });
      await writer.put({}, { jobId: "done" });
      await (await reader.take({ wait: true }))[0]!.ack();
      await writer.put({}, { jobId: "dead" });
      await (await reader.take({ wait: true }))[0]!.fail("no address");
      await writer.put({}, { jobId: "delayed", delayMs: 3_600_000 });
      await writer.put({}, { jobId: "waiting" });
      await writer.flush();
    },
    async finish() {
      await order.send("approval", true);
      await order.result();
      await using writer = await open();
      await writer.put({}, { jobId: "done" });
      const { waiting, delayed, dead } = (await writer.stats()).groups["all"]!;
      return { notes: await notes.read(), steps, jobs: { waiting, delayed, dead } };
    },
  };
}
