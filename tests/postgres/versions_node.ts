/** A node of `versions_check.ts`. It hosts a paying agent, in the build that is deployed at its start. */

import { appendFileSync, readFileSync } from "node:fs";
import process from "node:process";
import { generateText, stepCountIs, streamText, tool } from "ai";
import { z } from "zod";
import { durable } from "../../lib/ai/mod.ts";
import { joinTestCluster } from "../../lib/testing/mod.ts";
import * as pul from "../../mod.ts";
import { scripted, toolResults } from "../ai/script.ts";

/** The argument of the process, as JSON. */
export interface NodeSettings {
  readonly url: string;
  /** The file that has the deployed {@link Build}, as JSON. */
  readonly buildPath: string;
  /** The file that gets a line for each call of a step, the model or the tool. */
  readonly callsPath: string;
}

/** The code of the agent. Version 2 checks each invoice for fraud. */
export interface Build {
  readonly version: 1 | 2;
  readonly isBroken?: true;
}

/** What a broken build does wrong for one run. */
export type Bug = "throws" | "renames the tool" | "ignores run.version";

/** The result of a run. */
export interface Receipt {
  readonly version: number;
  readonly answers: readonly string[];
}

const { url, buildPath, callsPath }: NodeSettings = JSON.parse(process.argv.at(-1)!);
const build: Build = JSON.parse(readFileSync(buildPath, "utf8"));
const inputSchema = z.object({ invoice: z.number() });

pul.workflow("agent", payInvoices, {
  version: build.version,
  backend: "postgres",
  backendOptions: { url },
});
await joinTestCluster({
  gossip: { preset: "wan", gossipIntervalMs: 50 },
  limits: { shutdownTimeoutMs: 60_000 },
});

async function payInvoices(run: pul.WorkflowContext, bugIfBroken?: Bug): Promise<Receipt> {
  const bug = build.isBroken && bugIfBroken;
  const checksFraud = build.version >= 2 && (run.version >= 2 || bug === "ignores run.version");
  const answers: string[] = [];
  try {
    while (true) {
      const invoice = await run.waitFor<number | "none">("invoice");
      if (invoice === "none") return { version: run.version, answers };
      if (checksFraud) await run.step("check fraud", () => note(run, `check ${invoice}`));
      answers.push(await askAgent(run, invoice, bug === "renames the tool" ? "transfer" : "pay"));
      if (bug === "throws") throw new TypeError("customer is undefined");
    }
  } catch (error) {
    await run.step("refund", () => note(run, "refund"));
    throw error;
  }
}

async function askAgent(
  run: pul.WorkflowContext,
  invoice: number,
  toolName: string,
): Promise<string> {
  // Like a real model, this one pays again unless it has seen the payment succeed.
  const { model } = scripted((turn, request) => {
    note(run, `model ${invoice}.${turn}`);
    const result = toolResults(request);
    return result.startsWith("paid") ? [result] : [[toolName, { invoice }]];
  });
  const pay = tool({
    inputSchema,
    needsApproval: true,
    execute(input) {
      note(run, `pay ${input.invoice}`);
      return `paid ${input.invoice}`;
    },
  });
  const settings = {
    ...durable(run, { model, tools: { [toolName]: pay } }),
    prompt: `Pay invoice ${invoice}`,
    stopWhen: stepCountIs(5),
  };
  const answer = invoice % 2 === 0 ? streamText(settings) : await generateText(settings);
  return await answer.text;
}

function note(run: pul.WorkflowContext, call: string): void {
  appendFileSync(callsPath, `${run.id}: ${call}\n`);
}
