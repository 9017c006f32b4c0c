/** Starts a node of the research service, and researches a topic or lists a tenant's runs. */

import process from "node:process";
import * as pul from "@pulsing/core";
import { app, Research } from "./service.ts";
import { flags } from "./settings.ts";
import { printable, showProgress } from "./view.ts";

const { tenant, topic, port, join: seeds, serve = false } = flags;
const node = { addr: `127.0.0.1:${port}`, seeds, http: app.fetch, shutdownOnSignal: serve };
const storage = process.env.PULSING_STORAGE || "sqlite:research_storage";
const { addr } = await pul.init({ ...node, storage });

if (serve) {
  console.log(`Gateway: http://${addr}/`);
} else {
  await (flags.list ? list() : research());
  await pul.shutdown();
}

async function research(): Promise<void> {
  if (!flags["model-url"]) console.log("A script answers. Pass --model-url for a real model.");
  const run = Research.at([tenant, topic]);
  // A run that has ended makes room for a new one. Any other is continued.
  if ((await run.status()).endedAt !== undefined) await run.$delete();
  const verb = await run.start(topic) ? "Researching" : "Continuing";
  console.log(printable(`${verb} "${topic}" for ${tenant}`));
  process.once("SIGINT", () => run.cancel());
  await showProgress(run);
  const report = await run.result().catch((error: Error) => error.message);
  for (const line of report.split("\n")) console.log(printable(line));
}

async function list(): Promise<void> {
  for await (const { id, state, startedAt } of Research.list({ prefix: [tenant], limit: 50 })) {
    console.log(new Date(startedAt).toISOString(), state.padEnd(9), printable(`${id[1]}`));
  }
}
