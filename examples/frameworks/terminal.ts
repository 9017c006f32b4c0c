/** Starts a node, and follows a run in the terminal. Without a message, it only hosts the runs. */

import process from "node:process";
import { createInterface } from "node:readline";
import * as pul from "@pulsing/core";
import type { Question } from "./ask.ts";
import { scriptedServer } from "./scripted_server.ts";
import { addr, message, storage } from "./settings.ts";

export async function start(workflow: pul.Workflows<[string], unknown>): Promise<void> {
  const system = await pul.init({ addr, storage, http: scriptedServer });
  if (message === "") return console.log(`Listening on ${system.addr}`);
  const run = workflow.at(message); // so the same command continues the same run
  await run.start(message);
  await follow(run);
  console.log(`\nResult: ${await run.result().catch(String)}`);
  await pul.shutdown();
}

async function follow(run: pul.WorkflowRun): Promise<void> {
  const terminal = createInterface({ input: process.stdin });
  const lines = terminal[Symbol.asyncIterator]();
  for await (const item of run.output<string | Question>()) {
    if (item.kind === "retry") console.log(" [interrupted]");
    if (item.kind !== "item") continue;
    if (typeof item.value === "string") {
      process.stdout.write(item.value);
    } else if (await isOpen(run, item.value)) {
      console.log(`Approve ${JSON.stringify(item.value.question)}? [y/n]`);
      const line = await lines.next();
      await run.send(item.value.event, line.value === "y");
    }
  }
  terminal.close();
}

/** The output also has the questions that were answered before a restart. */
async function isOpen(run: pul.WorkflowRun, { event }: Question): Promise<boolean> {
  const { steps } = await run.status();
  return !steps.some(({ name, endedAt }) => name === event && endedAt !== undefined);
}
