/**
 * The script of the three processes: each one hosts the workflow of an agent.
 *
 * @module
 */

import * as pul from "@pulsing/core";
import { joinTestCluster } from "@pulsing/core/testing";
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { type Token, tokensOf } from "./script.ts";
import { Witness } from "./witness.ts";

const THINKING_MS = 700;
const TOKEN_MS = 200;
/** A process that stalls for seconds is declared dead, which costs its steps an attempt too. */
const ATTEMPTS = 20;

const folder = process.argv[2] ?? "";
const witness = new Witness(folder);

/** Nothing here handles a crash. */
async function agent(run: pul.WorkflowContext, question: string): Promise<string> {
  await step(run, "plan", () => sleep(THINKING_MS));
  await step(run, "search", () => sleep(THINKING_MS));
  return await step(run, "answer", async ({ emit, signal }) => {
    let answer = "";
    for await (const token of model(question, signal)) {
      answer += token;
      await emit({ text: token, pid: process.pid } satisfies Token);
    }
    return answer;
  });
}

/** `run.step`, in front of the witness. */
async function step<T>(
  run: pul.WorkflowContext,
  name: string,
  work: (step: pul.StepContext) => Promise<T>,
): Promise<T> {
  const place = { user: String(run.id), step: name };
  const result = await run.step(name, (step) => {
    witness.note({ event: "begun", ...place });
    return work(step);
  }, { attempts: ATTEMPTS });
  witness.note({ event: "finished", ...place });
  return result;
}

/** It holds back its last token until the kill, so no answer can end before that. */
async function* model(question: string, signal: AbortSignal): AsyncGenerator<string> {
  const tokens = tokensOf(question);
  const isBeforeKill = () => witness.notes().every(({ event }) => event !== "killed");
  for (const [index, token] of tokens.entries()) {
    const isLast = index === tokens.length - 1;
    do {
      await sleep(TOKEN_MS, undefined, { signal });
    } while (isLast && isBeforeKill());
    yield token;
  }
}

const system = await joinTestCluster({ storage: `sqlite:${folder}`, logger: pul.silentLogger });
pul.workflow("agent", agent, { version: 1, system });
