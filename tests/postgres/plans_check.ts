/** A statement is planned once for each connection. That plan must still be good on large tables. */

import assert from "node:assert/strict";
import type { RequestHandler } from "../../lib/base/contracts/stored_requests.ts";
import type { ItemChange } from "../../lib/services/entity/storage/entity_storage.ts";
import type { IndexingStorage } from "../../lib/services/entity/storage/run_index.ts";
import * as pul from "../../mod.ts";
import { eventually } from "../harness.ts";
import { isLong } from "../tools/test_length.ts";
import { PATIENT, storageAt } from "./nodes.ts";
import { PostgresProcess } from "./server.ts";
import { serverTest as test, type Storage, Storages } from "./storages.ts";

const ROWS = isLong ? 100_000 : 2_000;
/** In the long form, a scan of any of the large tables, or of one of their indexes, reads more. */
const MAX_PAGES = 300;
/** A step of a plan that returns or discards hundreds of rows. */
const MANY_ROWS = /(?:actual rows=|Rows Removed by .*: )\d{3}/;
const CLASS = "workflow-large";
const collection = "ab".repeat(16);

/** The server logs `EXPLAIN (ANALYZE, BUFFERS)` for each statement that it runs. */
const EXPLAINING = {
  autovacuum: "off",
  statement_timeout: "20s",
  shared_preload_libraries: "auto_explain",
  "auto_explain.log_min_duration": 0,
  "auto_explain.log_analyze": "on",
  "auto_explain.log_buffers": "on",
  "auto_explain.log_timing": "off",
  "auto_explain.log_nested_statements": "on",
};

const MANY = `(SELECT n, '${CLASS}' AS class, convert_to('["t","' || n || '"]', 'UTF8') AS key
  FROM generate_series(1, ${ROWS}) n) many`;

/**
 * Rows like those that the test uses, and batches both before and behind those that it reads. This
 * changes no catalogue, which would discard the plans.
 */
const FILL = `SET auto_explain.log_min_duration = -1; SET session_replication_role = replica;
  SET search_path = pulsing; SET statement_timeout = 0;
  INSERT INTO entities (class, key, due_at, record) SELECT class, key, 1e12 + n, '' FROM ${MANY};
  INSERT INTO entity_collections OVERRIDING SYSTEM VALUE
    SELECT class, key, gen_random_uuid(), n FROM ${MANY};
  INSERT INTO entity_items SELECT n, key, key FROM ${MANY};
  INSERT INTO runs SELECT class, key, '["t"', 'completed', n FROM ${MANY};
  INSERT INTO run_counts SELECT class, key, 'completed', 1 FROM ${MANY};
  INSERT INTO changed_runs SELECT class || '2', key, 1 FROM ${MANY};
  INSERT INTO queue_buckets (key, queue, bucket, node, holder, claim)
    SELECT key, key, 0, '', '', 0 FROM ${MANY};
  INSERT INTO queue_batches SELECT bucket_id, CASE n % 2 WHEN 0 THEN -n ELSE 1e9 + n END, 1, ''
    FROM ${MANY}, (SELECT DISTINCT bucket_id FROM queue_batches) b;
  INSERT INTO requests (kind, name, target, value, due_at)
    SELECT 'job', 'jobs', n, '{}', now() + interval '1 day' FROM ${MANY};`;

/** Uses each statement of entities and of the index of runs that should read only a few rows. */
async function useEntities(storage: Storage & IndexingStorage, name: string, count = 3) {
  const index = storage.runIndex!;
  const keys = Array.from({ length: count }, (_, n) => `["t","${name}${n}"]`);
  const bytes = Uint8Array.of(1);
  const commit = (...changes: ItemChange[]) =>
    Promise.all(keys.map(async (key) => {
      const expected = await storage.revision(key);
      assert.ok(await storage.commit(key, { bytes, dueAt: 1, changes }, expected));
    }));
  const catchUp = (state: string) =>
    index.catchUp((key) => ({ key, state, startedAt: 0, endedAt: null, parent: null }), "");
  await commit(...[0, 1, "a"].map((key) => ({ kind: "put", collection, key, bytes } as const)));
  await catchUp("running");
  await commit({ kind: "delete", collection, key: "a" }, {
    kind: "trim",
    collection,
    from: 0,
    to: 1,
  });
  await catchUp("failed");
  await Promise.all(keys.flatMap((key) => [
    storage.load(key),
    Array.fromAsync(storage.readItems(key, { kind: "list", collection, from: 1, to: 2 }, 0)),
  ]));
  await Array.fromAsync(storage.keys(`["t","${name}`));
  await Array.fromAsync(storage.due(2));
  await index.within(`["t","${name}`, undefined);
  await index.counts('["t"');
  for (const prefix of ["", '["t"']) {
    await index.newest({ prefix, states: ["completed", "failed"], after: undefined, limit: 5 });
    const due = (state: string) =>
      index.newest({ prefix, states: [state], after: undefined, limit: 5 }, 2);
    const newest = keys.toSorted().reverse().slice(0, 5);
    assert.deepEqual((await due("failed")).map(({ key }) => key), newest);
    assert.deepEqual(await due("completed"), []);
  }
  await commit({ kind: "drop", collection });
  await storage.fence(keys[0]!);
  await storage.stageItems(keys[0]!, [{ kind: "put", collection, key: 0, bytes }]);
  await storage.stagedCollections(keys[0]!);
  await storage.endStaging(keys[0]!);
  await Promise.all(keys.map(async (key) => storage.delete(key, await storage.revision(key))));
  await catchUp("gone");
}

function pagesOf(plan: string): number {
  const [, hit = 0, read = 0] = /Buffers: shared(?: hit=(\d+))?(?: read=(\d+))?/.exec(plan) ?? [];
  return Number(hit) + Number(read);
}

/** The last one misleads the planner most. */
const STATISTICS = {
  "were never analysed": "",
  "were analysed when they were empty": "VACUUM ANALYZE",
  "were analysed with one row":
    `INSERT INTO pulsing.entities VALUES ('${CLASS}', '', 1, NULL, 5, '');
    INSERT INTO pulsing.entity_collections VALUES ('${CLASS}', '', gen_random_uuid(), DEFAULT);
    INSERT INTO pulsing.entity_items VALUES (0, '', ''); VACUUM ANALYZE`,
};

for (const [state, analyse] of Object.entries(STATISTICS).slice(isLong ? 0 : -1)) {
  test(`postgres: plans from tables that ${state} read few of ${ROWS} rows`, async () => {
    await using server = await PostgresProcess.start(EXPLAINING);
    await using storages = new Storages();
    await using system = await pul.actorSystem({ storage: "memory", logger: pul.silentLogger });
    const options = { url: server.url, maxConnections: 1, requestTimeoutMs: 120_000 };
    const storage: Storage & IndexingStorage = await storages.open(options, CLASS);
    await storage.runIndex!.catchUp(() => undefined, "");
    const queue = { ...storageAt(server.url, options), numBuckets: 1 };
    const writer = await system.queue.write("jobs", queue);
    await server.psql(analyse);
    let jobs = 0;
    await system.queue.work("jobs", () => void jobs++);
    const use = async (name: string) => {
      const expected = jobs + 2;
      await server.sql(`SELECT pulsing.put_job('jobs', '{}')`);
      await useEntities(storage, name);
      await writer.put({}, { jobId: name });
      await eventually(() => jobs === expected, PATIENT);
      await (await system.queue.read("jobs")).get();
    };

    await use("early");
    await server.psql(FILL);
    await server.sql("SELECT 'filled'");
    await use("late");
    await server.sql("SELECT 'ended'");
    await eventually(() => server.log.includes("'ended'"), PATIENT);
    const [, late = ""] = server.log.split("'filled'");
    // The call has a new session, which reads the catalogue. Its insert has a plan of its own.
    // Retention lists all queues once an hour.
    const exempt = /SELECT pulsing\.put_job|SELECT queue, commits FROM/;
    const plans = late.split("plan:\n").filter((plan) => !exempt.test(plan));
    assert.ok(plans.length > 50, `${plans.length} plans`);
    assert.match(late, /entities_pkey on entities e +\(cost=0\.1/, "the plan is for a small table");
    const costly = plans.filter((plan) => pagesOf(plan) > MAX_PAGES || MANY_ROWS.test(plan));
    const byQuery = new Map(costly.map((plan) => [plan.slice(0, 150), plan]));
    assert.ok(costly.length === 0, [...byQuery.values()].join("\n"));
  });
}

/** How many keys or requests a statement gets at once. */
const LISTED = 100;

/** Rows of another class in each table that is joined with a list. */
const fewRows = (count: number) =>
  `SET search_path = pulsing; SET session_replication_role = replica;
  CREATE TEMP VIEW few AS SELECT n, 'Old' AS class, int4send(n) AS key FROM generate_series(1, ${count}) n;
  INSERT INTO entities (class, key, due_at, record) SELECT class, key, 1e12, '' FROM few;
  INSERT INTO entity_collections SELECT class, key, gen_random_uuid() FROM few;
  INSERT INTO entity_items SELECT 0, key, '' FROM few;
  INSERT INTO entity_imports SELECT class, key, 0 FROM few;
  INSERT INTO runs SELECT class, key, key, 'completed', n FROM few;
  INSERT INTO run_counts SELECT class, key, 'completed', 1 FROM few;
  INSERT INTO changed_runs SELECT class, key, 1 FROM few;
  INSERT INTO requests (kind, name, target, value, due_at)
    SELECT 'job', class, n, '{}', now() + interval '1 day' FROM few;
  INSERT INTO nodes (id, seen_at) SELECT n, now() - interval '1 day' FROM few;`;

const EMPTY = `DELETE FROM entities; DELETE FROM entity_collections; DELETE FROM entity_items;
  DELETE FROM entity_imports; DELETE FROM runs; DELETE FROM run_counts; DELETE FROM changed_runs;
  DELETE FROM requests; DELETE FROM nodes;`;

/** With a page but no row in its statistics, a table counts as empty however much it grows. */
const LIST_STATISTICS = {
  ...isLong && {
    "were never analysed": "",
    "were analysed when they were empty": "VACUUM ANALYZE",
    "were analysed with one row": `${fewRows(1)} ANALYZE`,
    "were analysed with another class": `${fewRows(50)} ANALYZE`,
  },
  "were analysed after their rows were deleted": `${fewRows(8)} ${EMPTY} ANALYZE`,
};

/** Whether a plan has a step that is repeated for a list, and reads many rows or pages each time. */
function isQuadratic(plan: string): boolean {
  return plan.split("->").some((step) => {
    const [, rows = 0, loops = 0] = /actual rows=([\d.]+) loops=(\d+)/.exec(step) ?? [];
    const [, removed = 0] = /Rows Removed by .*: (\d+)/.exec(step) ?? [];
    const isRepeated = Number(loops) >= LISTED / 4;
    // The pages of any other step are the sum of all steps below it.
    const pages = /^ *(Seq|Index|Bitmap)\b/.test(step) ? pagesOf(step) : 0;
    return isRepeated && (Number(rows) + Number(removed) > 10 || pages > 10 * Number(loops));
  });
}

for (const [state, analyse] of Object.entries(LIST_STATISTICS)) {
  test(`postgres: each row of a list is looked up in tables that ${state}`, async () => {
    await using server = await PostgresProcess.start({
      ...EXPLAINING,
      "auto_explain.log_nested_statements": "off",
      "auto_explain.log_parameter_max_length": 0,
    });
    await using storages = new Storages();
    const options = { url: server.url, maxConnections: 1 };
    const storage: Storage & IndexingStorage = await storages.open(options, CLASS);
    await storage.runIndex!.catchUp(() => undefined, "");
    await using system = await pul.actorSystem({ storage: "memory", logger: pul.silentLogger });
    await system.queue.write("jobs", { ...storageAt(server.url, options), numBuckets: 1 });
    await server.psql(analyse);
    await useEntities(storage, "early");
    await server.psql(`${FILL}
      INSERT INTO entity_imports SELECT class, key, 0 FROM ${MANY};
      INSERT INTO nodes (id, seen_at) SELECT 'n' || n, now() - interval '1 day' FROM ${MANY}
        WHERE n <= ${LISTED};
      INSERT INTO requests (kind, name, target, value)
        SELECT kind, name, to_json(n::text), value FROM ${MANY},
          (VALUES ('job', 'jobs', '{}'), ('start', 'large', '[]')) v (kind, name, value)
        WHERE n <= ${LISTED};`);
    await server.sql("SELECT 'filled'");

    await useEntities(storage, "late", LISTED);
    let requests = 0;
    {
      using _ = storage.takeRequests("large", () => {
        requests++;
        return Promise.resolve(new Error("refused"));
      });
      await system.queue.work("jobs", () => {});
      const due = "SELECT FROM pulsing.requests WHERE due_at < now() + interval '1 h' LIMIT 1";
      await eventually(async () => (await server.sql(due)).length === 0, PATIENT);
    }
    assert.ok(requests >= LISTED);
    await system.shutdown();
    await storage.close();
    await server.sql("SELECT 'ended'");
    await eventually(() => server.log.includes("'ended'"), PATIENT);

    const plans = server.log.slice(server.log.indexOf("'filled'")).split("plan:\n");
    assert.match(plans[0]!, /^'filled'/, "the log is whole");
    const byQuery = new Map(plans.filter(isQuadratic).map((plan) => [plan.slice(0, 150), plan]));
    assert.ok(byQuery.size === 0, [...byQuery.values()].join("\n"));
  });
}

for (
  const [state, analyse] of Object.entries({
    "were never analysed": "",
    "were analysed": "ANALYZE",
  })
) {
  test(`postgres: ordered starts are taken without reading their backlog, in tables that ${state}`, async () => {
    await using server = await PostgresProcess.start(EXPLAINING);
    await using storages = new Storages();
    const storage = await storages.open({ url: server.url }, CLASS);
    await server.psql(`INSERT INTO pulsing.requests (kind, name, target, value)
      SELECT 'start', 'large', to_json(n::text), '[]' FROM generate_series(1, 3000) n; ${analyse}`);
    await server.sql("SELECT 'filled'");
    const targets: unknown[] = [];
    const start: RequestHandler = ({ target }) => Promise.resolve(void targets.push(target));
    using _ = storage.takeRequests("large", Object.assign(start, { keyOf: () => "one key" }));
    await eventually(() => targets.length === 3_000, PATIENT);
    assert.deepEqual(targets, Array.from({ length: 3_000 }, (_, index) => `${index + 1}`));
    const plans = server.log.slice(server.log.indexOf("'filled'")).split("plan:\n");
    assert.ok(plans.length > 20, `${plans.length} plans`);
    const costly = plans.find((plan) => /(?:actual rows=|Rows Removed by .*: )\d{4}/.test(plan));
    assert.equal(costly, undefined);
  });
}
