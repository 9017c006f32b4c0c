/** The PostgreSQL tables of all releases open whole, and their work goes on. */

import { check, shared, skip } from "../../harness.ts";
import { PostgresProcess, whyNoPostgres } from "../../postgres/server.ts";
import { backendsOf, readPacked } from "./fixture.ts";
import { openBackup, openScenes, RESTORED_ON_SERVERS, VERSIONS } from "./opening.ts";
import type { Storage } from "./scene.ts";

const startServer = shared(() => PostgresProcess.start());

for (const version of VERSIONS.filter((one) => backendsOf(one).includes("postgres"))) {
  const name = `the PostgreSQL tables of ${version} open whole, and their work goes on`;
  serverTest(name, async (storage, server) => {
    await server.psql(new TextDecoder().decode(await readPacked(version, "postgres.sql")));
    await openScenes({ version, storage, source: "storage" });
  });
}

for (const version of RESTORED_ON_SERVERS) {
  const name = `the backup of ${version} is restored whole to PostgreSQL, and its work goes on`;
  serverTest(name, (storage) => openBackup(version, storage));
}

/** Registers a test that gets an empty database. */
function serverTest(
  name: string,
  body: (storage: Storage, server: PostgresProcess) => Promise<void>,
): void {
  if (whyNoPostgres !== undefined) return skip(name, whyNoPostgres);
  check(name, async () => {
    const server = await startServer();
    await server.sql("DROP SCHEMA IF EXISTS pulsing CASCADE");
    await body({ backend: "postgres", backendOptions: { url: server.url } }, server);
  });
}
