/**
 * Storages into which the records of finished runs are written in bulk, before they have an index.
 *
 * There are ten tenants, and every tenth run of each has failed.
 *
 * @module
 */

import { copyFile } from "node:fs/promises";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { ENTITY_TABLES } from "../../lib/entity/storage/postgres/tables.ts";
import { RecordCodec } from "../../lib/entity/storage/record_codec.ts";
import { bytesOfName } from "../../lib/postgres/names.ts";
import { tablesScript } from "../../lib/postgres/tables.ts";
import * as pul from "../../mod.ts";
import { PostgresProcess } from "../../tests/postgres/server.ts";
import { temporaryFolder } from "../../tests/temporary_folder.ts";

/** The records of one statement. */
const BATCH = 20_000;
/** Milliseconds between the starts of two runs. */
const INTERVAL_MS = 100;

const codec = new RecordCodec({ attach: () => undefined, detach: () => undefined });

/** An empty storage. */
export interface BulkStorage extends AsyncDisposable {
  readonly options: pul.WorkflowOptions;
  fill(workflow: string, runs: number): Promise<void>;
}

export async function sqliteStorage(): Promise<BulkStorage> {
  const folder = await temporaryFolder();
  const options = { storagePath: folder.path };
  const fill = async (workflow: string, runs: number) => {
    // A class of another name has no index. Its file then gets the name of the workflow.
    await using system = await pul.actorSystem();
    const Plain = pul.entity(class Plain {}, { backend: "sqlite", ...options, system });
    await Array.fromAsync(Plain.keys());
    await system.shutdown();
    const path = join(folder.path, `workflow-${workflow}.sqlite`);
    await copyFile(join(folder.path, "Plain.sqlite"), path);
    const file = new DatabaseSync(path);
    file.exec("PRAGMA cache_size = -200000; PRAGMA synchronous = OFF; BEGIN");
    file.prepare("UPDATE storage SET name = ?").run(`workflow-${workflow}`);
    const insert = file.prepare("INSERT INTO entities VALUES (?, 1, NULL, ?)");
    for (const { key, record } of finishedRuns(runs)) insert.run(key, record);
    file.exec("COMMIT");
    file.close();
  };
  return { options, fill, [Symbol.asyncDispose]: async () => await folder[Symbol.asyncDispose]() };
}

export async function postgresStorage(): Promise<BulkStorage> {
  const server = await PostgresProcess.start({ shared_buffers: "256MB" });
  await server.psql(tablesScript([ENTITY_TABLES], "pulsing"));
  const insert = `INSERT INTO pulsing.entities (class, key, record)
    SELECT $1, * FROM unnest($2::bytea[], $3::bytea[])`;
  const fill = async (workflow: string, runs: number) => {
    const all = finishedRuns(runs);
    for (let from = 0; from < runs; from += BATCH) {
      const batch = Array.from({ length: Math.min(BATCH, runs - from) }, () => all.next().value!);
      const keys = batch.map(({ key }) => bytesOfName(key));
      await server.sql([insert, `workflow-${workflow}`, keys, batch.map(({ record }) => record)]);
    }
  };
  const options = { backend: "postgres", backendOptions: { url: server.url } } as const;
  return { options, fill, [Symbol.asyncDispose]: () => server[Symbol.asyncDispose]() };
}

function* finishedRuns(runs: number): Generator<{ key: string; record: Uint8Array }, undefined> {
  const firstAt = Date.now() - runs * INTERVAL_MS;
  for (let n = 0; n < runs; n++) {
    const startedAt = firstAt + n * INTERVAL_MS;
    const summary = { state: n % 100 < 10 ? "failed" : "done", startedAt, endedAt: startedAt + 50 };
    const { bytes } = codec.toRecord({ version: 1, state: codec.encode(summary), timers: [] });
    yield { key: JSON.stringify([`tenant-${n % 10}`, `run-${n}`]), record: bytes };
  }
}
