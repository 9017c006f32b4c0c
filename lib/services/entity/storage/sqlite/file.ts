/**
 * Finds, opens and upgrades the SQLite file that stores one entity class. All processes of a
 * machine open the same one.
 *
 * Files have version 2. One of version 1, which lacks the tables of lists, maps and deleted keys,
 * gets them when it is opened for writing.
 */

import { closeSync, fstatSync, openSync, realpathSync, statSync } from "node:fs";
import { dirname, resolve } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { PulsingRuntimeError } from "../../../../base/errors.ts";
import { fileGone } from "../../../../databases/sqlite/errors.ts";
import { ALLOW_SHRINKING, emptyLog, ERASE_DELETED } from "../../../../databases/sqlite/erasing.ts";
import {
  type Connection,
  inTransaction,
  openGuarded,
  statementsOf,
} from "../../../../databases/sqlite/connection.ts";
import {
  kernelId,
  openToRead,
  OWNER_ONLY,
  storedName,
} from "../../../../databases/sqlite/files.ts";
import { folderOf } from "../../../../base/platform/folder_path.ts";
import { machineOf } from "../../../../base/platform/clock.ts";
import { randomId } from "../../../../base/platform/random.ts";
import type { EntityOpening, InternalOpening, StoragePlace } from "../entity_storage.ts";

/** An open file. */
export type Database = DatabaseSync;

/** The options that determine the path of a class's file. */
type Place = Pick<InternalOpening, "name" | "storagePath" | "directory">;

/** "PulE" in ASCII. */
const APPLICATION_ID = 0x50756c45;

const VERSION = 2;

const VERSION_1 = `
PRAGMA application_id = ${APPLICATION_ID};
PRAGMA user_version = 1;
CREATE TABLE storage (id TEXT NOT NULL, name TEXT NOT NULL) STRICT;
CREATE TABLE entities (
  key TEXT PRIMARY KEY, revision INTEGER NOT NULL, due_at INTEGER, record BLOB NOT NULL
) STRICT;
CREATE INDEX timers ON entities (due_at, key) WHERE due_at IS NOT NULL;
`;

/**
 * `floor` is the highest revision that was deleted. The key of an item is an index, or the UTF-8 of
 * a text. `garbage` has the ranges of items that are still to be removed. `staged` has the time at
 * which an import last gave items to a key.
 */
const VERSION_2 = `
PRAGMA user_version = 2;
ALTER TABLE storage ADD COLUMN floor INTEGER NOT NULL DEFAULT 0;
CREATE TABLE collections (
  number INTEGER PRIMARY KEY AUTOINCREMENT, entity TEXT NOT NULL, id TEXT NOT NULL,
  UNIQUE (entity, id)
) STRICT;
CREATE TABLE items (
  collection INTEGER NOT NULL, key ANY NOT NULL, bytes BLOB NOT NULL, UNIQUE (collection, key)
) STRICT;
CREATE TABLE garbage (collection INTEGER NOT NULL, low ANY NOT NULL, high ANY NOT NULL) STRICT;
CREATE TABLE staged (entity TEXT PRIMARY KEY, at INTEGER NOT NULL) STRICT;
`;

/**
 * The absolute path of the file. `storedName` changes only names that Windows takes for devices.
 */
export function pathOf(place: Place): string {
  const folder = folderOf("entities", place);
  return resolve(folder, storedName(folder, `${place.name}.sqlite`));
}

/** Whether the file exists. */
export function hasFile(opening: EntityOpening): boolean {
  const path = pathOf(opening);
  const simulated = machineOf(opening.clock)?.storage;
  return simulated?.hasDatabase(path) ?? statSync(path, { throwIfNoEntry: false }) !== undefined;
}

/**
 * Opens the file, and creates it with its folder if there is none.
 *
 * @returns The connection, and the random id that the file got when it was created.
 */
export function openFile(opening: InternalOpening): { file: Connection; id: string } {
  const path = pathOf(opening);
  if (opening.isReadOnly) return readFile(path, opening);
  const simulated = machineOf(opening.clock)?.storage;
  let id = "";
  // It runs before `openGuarded` returns, and again whenever the connection reopens the file. By
  // then `id` is set, and another id means that the file was replaced.
  const setUp = (database: Database) => {
    const found = idOf(database, opening); // first, so that a file of something else is not changed
    if (id !== "" && found !== id) throw fileGone();
    if (found === undefined) database.exec(ALLOW_SHRINKING);
    database.exec("PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL; PRAGMA fullfsync = ON");
    database.exec(ERASE_DELETED);
    const isCurrent = found !== undefined && versionOf(database) === VERSION;
    // `inTransaction` takes the write lock first, so only one process creates or upgrades the file.
    id = isCurrent ? found : inTransaction(database, () => createOrMigrate(database, opening));
    if (simulated === undefined && !isCurrent) emptyLog(database);
  };
  if (simulated === undefined) {
    return { file: openGuarded(path, setUp, opening.clock), id };
  }
  const database = simulated.openDatabase(path, () => new DatabaseSync(":memory:"));
  setUp(database);
  return { file: unguarded(database), id };
}

function readFile(path: string, opening: EntityOpening): { file: Connection; id: string } {
  const database = openToRead(path);
  try {
    return { file: unguarded(database), id: idOf(database, opening) ?? "" };
  } catch (error) {
    database.close();
    throw error;
  }
}

/** A connection that never checks or syncs its files: it only reads, or is simulated. */
function unguarded(database: Database): Connection {
  const sql = statementsOf(database);
  const close = () => database.close();
  const none = () => undefined;
  return { database, sql, close, check: none, confirm: none, makeDurable: none };
}

/** Whether a file is certainly no file of entities: it is empty, or another program's database. */
export function isForeign(path: string): boolean {
  let database: Database | undefined;
  try {
    database = openToRead(path);
    return database.prepare("PRAGMA application_id").get()?.["application_id"] !== APPLICATION_ID;
  } catch {
    return false; // the error is reported when the file is opened
  } finally {
    database?.close();
  }
}

/** The class whose file this is; `undefined` if it is empty, or another program's database. */
export function classIn(
  database: Database,
  path: string,
): { name: string; id: string } | undefined {
  if (database.prepare("PRAGMA application_id").get()?.["application_id"] !== APPLICATION_ID) {
    return undefined;
  }
  const name = String(database.prepare("SELECT name FROM storage").get()?.["name"]);
  return { name, id: idOf(database, { name, storagePath: dirname(path) }) ?? "" };
}

/**
 * Identifies a file, so that a copy of it is detected. It uses the empty marker file
 * `<database>-place`.
 *
 * The marker is never written, so its creation time stays the same even on file systems that report
 * the last change instead. Opening it for writing makes a container copy it out of its image.
 */
export function placeOf(path: string): StoragePlace {
  const marker = openSync(`${realpathSync(path)}-place`, "a", OWNER_ONLY);
  try {
    const bornAt = Math.floor(fstatSync(marker).birthtimeMs);
    return { disk: `${statSync(path).ino}-${bornAt}`, machine: kernelId() };
  } finally {
    closeSync(marker);
  }
}

/** Returns the file's id. It checks the file again, since another process may have been faster. */
function createOrMigrate(database: Database, opening: EntityOpening): string {
  const id = idOf(database, opening) ?? createSchema(database, opening);
  if (versionOf(database) === 1) database.exec(VERSION_2);
  return id;
}

function versionOf(database: Database): number {
  return Number(database.prepare("PRAGMA user_version").get()?.["user_version"]);
}

function createSchema(database: Database, { name, random }: EntityOpening): string {
  const id = randomId(random);
  database.exec(VERSION_1);
  database.prepare("INSERT INTO storage VALUES (?, ?)").run(id, name);
  return id;
}

/** Checks that a file belongs to this class, and returns its id; `undefined` for an empty file. */
function idOf(database: Database, opening: Place): string | undefined {
  const valueOf = (query: string) => Object.values(database.prepare(query).get() ?? {})[0];
  const unusable = (what: string) =>
    new PulsingRuntimeError(
      `Cannot open the state of "${opening.name}": "${pathOf(opening)}" is ${what}, choose ` +
        'another "storagePath" or "storage"',
      { kind: "storage-failed" },
    );
  if (valueOf("SELECT count(*) FROM sqlite_schema") === 0) return undefined;
  if (valueOf("PRAGMA application_id") !== APPLICATION_ID) throw unusable("no file of entities");
  if (versionOf(database) > VERSION) throw unusable("of a later version of this package");
  // Where the file system ignores case, "Room" and "room" have the same path.
  if (valueOf("SELECT name FROM storage") !== opening.name) throw unusable("of another class");
  return String(valueOf("SELECT id FROM storage"));
}
