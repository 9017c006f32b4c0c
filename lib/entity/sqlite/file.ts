/** The SQLite file of one class. All processes of a machine open the same one. */

import { resolve } from "node:path";
import { DatabaseSync, type StatementSync } from "node:sqlite";
import { PulsingRuntimeError } from "../../errors.ts";
import { machineOf } from "../../world/clock.ts";
import { randomId } from "../../world/random.ts";
import type { EntityOpening } from "../storage.ts";
import { openDatabase, storedName, warnOfWalReset } from "../../sqlite/files.ts";
import { inTransaction } from "../../sqlite/transaction.ts";

/** An open file. */
export type Database = DatabaseSync;
/** A prepared statement. */
export type Statement = StatementSync;

/** "PulE" in ASCII. */
const APPLICATION_ID = 0x50756c45;
const VERSION = 1;

const SCHEMA = `
PRAGMA application_id = ${APPLICATION_ID};
PRAGMA user_version = ${VERSION};
CREATE TABLE storage (id TEXT NOT NULL, name TEXT NOT NULL) STRICT;
CREATE TABLE entities (
  key TEXT PRIMARY KEY, revision INTEGER NOT NULL, due_at INTEGER, record BLOB NOT NULL
) STRICT;
CREATE INDEX timers ON entities (due_at, key) WHERE due_at IS NOT NULL;
`;

/** The absolute path of the file. */
export function pathOf({ storagePath = "entity_storage", name }: EntityOpening): string {
  return resolve(storagePath, storedName(storagePath, `${name}.sqlite`));
}

/**
 * Opens the file, and creates it with its folder if there is none.
 *
 * @returns With the random id that the file got when it was created.
 */
export function openFile(opening: EntityOpening): { database: Database; id: string } {
  const path = pathOf(opening);
  const simulated = machineOf(opening.clock)?.storage;
  const database = simulated?.openDatabase(path, () => new DatabaseSync(":memory:")) ??
    openDatabase(path);
  try {
    if (simulated === undefined) warnOfWalReset(database, opening.logger);
    const id = idOf(database, opening); // first, so that a file of something else is not changed
    database.exec("PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL; PRAGMA fullfsync = ON");
    const create = () => idOf(database, opening) ?? createSchema(database, opening);
    return { database, id: id ?? inTransaction(database, create) };
  } catch (error) {
    database.close();
    throw error;
  }
}

function createSchema(database: Database, { name, random }: EntityOpening): string {
  const id = randomId(random);
  database.exec(SCHEMA);
  database.prepare("INSERT INTO storage VALUES (?, ?)").run(id, name);
  return id;
}

/** `undefined` for an empty file. */
function idOf(database: Database, opening: EntityOpening): string | undefined {
  const valueOf = (query: string) => Object.values(database.prepare(query).get() ?? {})[0];
  const unusable = (what: string) =>
    new PulsingRuntimeError(
      `Cannot open the state of "${opening.name}": "${pathOf(opening)}" is ${what}, choose ` +
        'another "storagePath"',
      { kind: "storage-failed" },
    );
  if (valueOf("SELECT count(*) FROM sqlite_schema") === 0) return undefined;
  if (valueOf("PRAGMA application_id") !== APPLICATION_ID) throw unusable("no file of entities");
  if (valueOf("PRAGMA user_version") !== VERSION) {
    throw unusable("of a later version of this package");
  }
  // Where the file system ignores case, "Room" and "room" have the same path.
  if (valueOf("SELECT name FROM storage") !== opening.name) throw unusable("of another class");
  return String(valueOf("SELECT id FROM storage"));
}
