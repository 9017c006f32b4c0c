/**
 * Does finding runs take longer with a million finished runs than with a thousand?
 *
 * @module
 */

// deno-lint-ignore-file no-console -- a command-line tool

import assert from "node:assert/strict";
import { serveDashboard } from "../../lib/dashboard/mod.ts";
import * as pul from "../../mod.ts";
import { whyNoPostgres } from "../../tests/postgres/server.ts";
import { readArguments, runTool, UsageError } from "../../tests/tools/command_line.ts";
import { type BulkStorage, postgresStorage, sqliteStorage } from "./bulk_storage.ts";

const HELP = `deno task bench runs [--backend sqlite|postgres] [--runs N]

Writes the records of finished runs straight into a storage, as a node without the index leaves them,
and lets a node index them. It then asks a workflow with a thousand runs and one with N (a million by
default) in turn, and prints the medians. The runs have no journals, which no listing reads.`;

const FEW = 1_000;
/** Both workflows have a full page for each query. */
const LIMIT = 50;
const ROUNDS = 101;

const QUERIES: Readonly<Record<string, pul.RunFilter>> = {
  "list": {},
  "list by state": { state: "failed" },
  "list by tenant": { prefix: ["tenant-3"] },
};

await runTool(async (args) => {
  const { backend, runs = "1000000", help } = readArguments(args, {
    backend: { type: "string" },
    runs: { type: "string" },
    help: { type: "boolean", short: "h" },
  });
  if (help) {
    console.log(HELP);
    return 0;
  }
  const names = ["sqlite", "postgres"].filter((name) => name === (backend ?? name));
  if (names.length === 0 || !(Number(runs) >= FEW)) {
    throw new UsageError(`Cannot run the bench: expected a known backend and ${FEW} runs or more`);
  }
  for (const name of names) {
    if (name === "postgres" && whyNoPostgres) {
      console.log(`SKIP postgres: ${whyNoPostgres}`);
      continue;
    }
    await using storage = name === "sqlite" ? await sqliteStorage() : await postgresStorage();
    console.log(name);
    await measure(storage, Number(runs));
  }
  return 0;
});

async function measure(storage: BulkStorage, size: number): Promise<void> {
  await storage.fill("few", FEW);
  await storage.fill("many", size);
  await using system = await pul.actorSystem({ addr: "127.0.0.1:0" });
  const declare = (name: string) => pul.workflow(name, () => {}, { ...storage.options, system });
  const few = declare("few");
  const many = declare("many");
  const indexing = timeOf(async () => assert.equal((await many.counts()).failed, size / 10));
  const runMs = await timeOf(async () => {
    await many.at("meanwhile").start();
    await many.at("meanwhile").result();
  });
  const seconds = (await indexing / 1_000).toFixed(1);
  console.log(`  indexing ${size} runs: ${seconds} s; a new run meanwhile: ${runMs.toFixed(0)} ms`);
  for (const [title, filter] of Object.entries(QUERIES)) {
    await compare(title, [few, many], async (runs) => {
      assert.equal((await Array.fromAsync(runs.list({ ...filter, limit: LIMIT }))).length, LIMIT);
    });
  }
  await compare("counts", [few, many], async (runs) => assert.ok((await runs.counts()).done > 0));
  await using page = await serveDashboard({ system, port: 0 });
  for (const choice of ["", "&state=failed", "&prefix=tenant-3"]) {
    const ms = await timeOf(async () => {
      const response = await fetch(`${page.url}?view=workflows&name=many${choice}&known=`);
      assert.match((await response.json()).html, /Older/);
    });
    console.log(`  the live page${choice.replace("&", ", ")}: ${ms.toFixed(0)} ms`);
  }
}

async function compare(
  title: string,
  workflows: readonly pul.Workflows[],
  ask: (runs: pul.Workflows) => Promise<void>,
): Promise<void> {
  const samples = workflows.map((runs) => ({ runs, times: [] as number[] }));
  for (let round = 0; round < ROUNDS; round++) {
    for (const { runs, times } of samples) times.push(await timeOf(() => ask(runs)));
  }
  const [few = NaN, many = NaN] = samples.map(({ times }) => medianOf(times));
  const ratio = (many / few).toFixed(2);
  console.log(`  ${title}: ${few.toFixed(2)} ms and ${many.toFixed(2)} ms, ${ratio} times as long`);
}

async function timeOf(work: () => Promise<void>): Promise<number> {
  const beganAt = performance.now();
  await work();
  return performance.now() - beganAt;
}

function medianOf(times: readonly number[]): number | undefined {
  return times.toSorted((one, other) => one - other)[Math.floor(times.length / 2)];
}
