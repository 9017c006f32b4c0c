/**
 * A node with a gateway for `chatTransport`, or with the workflow behind it. Today and the releases
 * run this same file.
 *
 * @module
 */

import type * as gateways from "../../../lib/gateway/mod.ts";
import type { ActorSystem, WorkflowContext } from "../../../mod.ts";
import { entry, pul, startSystem } from "./package.ts";

const { gateway } = await entry<typeof gateways>("gateway");

/** Asks for an approval. It fails if the user denies it. */
async function answer(run: WorkflowContext): Promise<void> {
  await run.step("ask", async ({ emit }) => {
    await emit({ type: "start-step" });
    await emit({ type: "tool-approval-request", approvalId: "1" });
  });
  const { approved } = Object(await run.waitFor("approval:1"));
  if (!approved) throw new pul.PulsingBusinessError(402, "denied");
  await run.step("end", ({ emit }) => emit({ type: "finish" }));
}

/** What `startNode` calls. */
export async function start(
  role: "gateway" | "host",
  seeds: string[],
): Promise<{ system: ActorSystem }> {
  const door = gateway({
    workflows: { answer: ["start", "send", "output", "status", "result", "cancel"] },
  });
  const system = await startSystem({ seeds, http: door.fetch });
  if (role === "host") pul.workflow("answer", answer, { backend: "memory", system });
  return { system };
}
