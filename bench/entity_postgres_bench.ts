/**
 * What does a call that changes an entity on PostgreSQL cost, compared with a bare `UPDATE`?
 *
 * The server syncs its commits. The control uses the driver's own pool and a prepared statement, and
 * writes a record of the same size.
 *
 * @module
 */

// deno-lint-ignore-file no-console -- a command-line tool

import process from "node:process";
// @ts-ignore -- the package has no types
import pg from "pg";
import * as pul from "../mod.ts";
import { PostgresProcess, whyNoPostgres } from "../tests/postgres/server.ts";
import { Chat } from "./entity_server.ts";
import { compare, inFlight, report, type Row } from "./harness.ts";

type Call = (key: number, value: number) => Promise<number>;

const KEYS = 64;
const RECORD = new TextEncoder().encode("text ".repeat(220));

if (whyNoPostgres !== undefined) {
  console.error(`SKIP entities on PostgreSQL: ${whyNoPostgres}`);
  report("entity_postgres", []);
  process.exit();
}

await using server = await PostgresProcess.start({
  fsync: "on",
  max_connections: 100,
  shared_buffers: "128MB",
  max_wal_size: "1GB",
});
await using stack = new AsyncDisposableStack();
await server.sql(
  "CREATE TABLE bare (key int PRIMARY KEY, turns bigint, record bytea) WITH (fillfactor = 80)",
  `INSERT INTO bare SELECT generate_series(0, ${KEYS - 1}), 0, ''`,
);
await using system = await pul.actorSystem();
const chats = pul.entity(Chat, {
  system,
  backend: "postgres",
  backendOptions: { url: server.url },
});
const keys = Array.from({ length: KEYS }, (_, key) => chats.at(`${key}`));
await Promise.all(keys.map((chat) => chat.fill(0)));
const write: Call = (key, value) => keys[key]!.write(value);

const measured = row(`entities, ${KEYS} keys`, KEYS, write);
report(
  "entity_postgres",
  await compare([
    { control: row("UPDATE, 10 connections", KEYS, bare(10)), measured, target: 1 },
    { control: row(`UPDATE, ${KEYS} connections`, KEYS, bare(KEYS)), measured, target: 1 },
    {
      control: row("UPDATE, one at a time", 1, bare(1)),
      measured: row("entities, one key", 1, write),
    },
  ]),
);

function bare(max: number): Call {
  const pool = new pg.Pool({ connectionString: server.url, max });
  stack.defer(() => pool.end());
  const text = "UPDATE bare SET turns = turns + 1, record = $2 WHERE key = $1";
  return async (key, value) => {
    const { rowCount } = await pool.query({ name: "update", text, values: [key, RECORD] });
    return rowCount === 1 ? value : -1;
  };
}

/** Each key has one call under way. */
function row(name: string, width: number, call: Call): Row {
  const each = 30;
  const lane = (key: number, record: (ms: number) => void) =>
    inFlight(each, 1, (value) => call(key, value), record);
  return {
    name,
    run: (record) =>
      Promise.all(Array.from({ length: width }, (_, key) => lane(key, record))).then(() =>
        each * width
      ),
  };
}
