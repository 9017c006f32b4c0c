/** Finding runs on PostgreSQL, and large values. */

import assert from "node:assert/strict";
import { scriptOfAllParts } from "../../lib/cli/postgres_parts.ts";
import { checkBulk } from "../cli/bulk_rules.ts";
import { skip, test as testAnywhere } from "../harness.ts";
import { isLong } from "../tools/test_length.ts";
import { checkAppends } from "../workflow/append_rules.ts";
import { checkBulkCalls } from "../workflow/bulk_call_rules.ts";
import {
  assertFound,
  checkFinding,
  checkManyRuns,
  checkPausedFilter,
  checkValues,
  declareFates,
} from "../workflow/finding_rules.ts";
import { Nodes, storageAt } from "./nodes.ts";
import { PgBouncerProcess, PostgresProcess, urlOf, whyNoPgBouncer } from "./server.ts";

const MIB = 1_048_576;

function test(name: string, body: (server: PostgresProcess) => Promise<void>): void {
  if (whyNoPgBouncer) return skip(name, whyNoPgBouncer);
  testAnywhere(name, async () => {
    await using server = await PostgresProcess.start();
    await body(server);
  });
}

test("postgres: list and counts show each change through PgBouncer, and use the index", async (server) => {
  await using bouncer = await PgBouncerProcess.start(server);
  await checkFinding(storageAt(bouncer.url));
  assert.deepEqual(await server.sql("SELECT count(*) FROM pulsing.runs"), [{ count: 18 }]);
  await checkPausedFilter(storageAt(bouncer.url));
  await checkBulk(storageAt(bouncer.url, { schema: "bulk" }));
  if (isLong) await checkManyRuns(storageAt(bouncer.url, { schema: "many" }));
});

test("postgres: a bulk call changes one tenant and no other, from any node", async (server) => {
  await checkBulkCalls(storageAt(server.url));
});

test("postgres: a step that only appends stores what a transaction would", async (server) => {
  await checkAppends(storageAt(server.url));
});

if (isLong) {
  test("postgres: arguments, events and results may have 16 MiB", async (server) => {
    await checkValues(storageAt(server.url), 16 * MIB, 17 * MIB);
  });
}

test("postgres: each host lists at once what any host has stored, while all update the index", async (server) => {
  await using nodes = new Nodes();
  const systems = [await nodes.start(), await nodes.join()];
  const hosts = systems.map((system) => declareFates(system, storageAt(server.url)));
  await Promise.all(Array.from({ length: 8 }, async (_, lane) => {
    const prefix = [`tenant-${lane}`];
    for (let n = 1; n <= 10; n++) {
      await hosts[n % 2]!.bring([...prefix, `${n}`], "done");
      assert.equal((await hosts[lane % 2]!.runs.counts({ prefix })).done, n);
    }
  }));
  await assertFound(hosts[0]!.runs);
  assert.deepEqual(nodes.warnings(/index/), []);
  assert.doesNotMatch(server.log, /deadlock/);
});

test("postgres: a role that may not create the index scans, until the printed SQL has run", async (server) => {
  await using nodes = new Nodes();
  await server.sql("CREATE ROLE app LOGIN PASSWORD 'x'");
  await server.psql(scriptOfAllParts("pulsing", "app"));
  await server.psql(`DROP FUNCTION pulsing.mark_run CASCADE;
    DROP TABLE pulsing.runs, pulsing.run_counts, pulsing.changed_runs, pulsing.run_backfills;
    DELETE FROM pulsing.table_versions WHERE part = 'runs'`);
  const storage = storageAt(urlOf(server.address, "app", "x"));
  const { runs, bring } = declareFates(await nodes.start(), storage);
  await bring("scanned", "done");
  assert.equal((await runs.counts()).done, 1);
  const [warning, ...more] = nodes.warnings(/no index/);
  assert.match(`${warning?.fields?.error}`, /"pulsing sql --schema pulsing --role app"/);
  assert.deepEqual(more, []);

  await server.psql(scriptOfAllParts("pulsing", undefined)); // the role has no right to the tables
  await bring("still scanned", "done");
  assert.equal((await runs.counts()).done, 2);

  await server.psql(scriptOfAllParts("pulsing", "app"));
  assert.equal((await runs.counts()).done, 2);
  assert.deepEqual(await server.sql("SELECT count(*) FROM pulsing.runs"), [{ count: 2 }]);
});
