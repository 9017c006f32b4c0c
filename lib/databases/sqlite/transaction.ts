/** Write transactions on a real or simulated SQLite database. */

import type { SqliteDatabase } from "../../base/platform/simulated_machine.ts";

/** Runs writes atomically. If `write` or the commit throws, nothing is changed. */
export function inTransaction<R>(database: SqliteDatabase, write: () => R): R {
  database.exec("BEGIN IMMEDIATE");
  try {
    const result = write();
    database.exec("COMMIT");
    return result;
  } catch (error) {
    if (database.isTransaction !== false) rollBack(database);
    throw error;
  }
}

/** Deno 2.5 has no `isTransaction`, so there SQLite may have rolled back already. */
function rollBack(database: SqliteDatabase): void {
  try {
    database.exec("ROLLBACK");
  } catch (error) {
    if (!String(error).includes("no transaction is active")) throw error;
  }
}
