/**
 * SQLite's files as the operating system sees them, with what differs between runtimes and systems:
 * how they are created, opened, named and identified, and whether this process still has its locks
 * on them.
 */

import {
  closeSync,
  existsSync,
  fsyncSync,
  lstatSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  readSync,
  realpathSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { basename, dirname, join, resolve } from "node:path";
import process from "node:process";
import { DatabaseSync } from "node:sqlite";
import { pathToFileURL } from "node:url";
import { DEFAULT_FOLDERS } from "../../base/contracts/storage_options.ts";
import { asError } from "../../base/errors.ts";
import { propertiesOf } from "../../base/properties.ts";
import { checkPermission, fromProc, isGranted } from "../../base/platform/runtime.ts";
import { Buffer } from "node:buffer";

/** Windows takes these names for devices, in any folder and with any extension. */
const DEVICE = /^(?:con|prn|aux|nul|com\d|lpt\d)(?:\.|$)/i;

/** The mode of every new file of a storage: only its owner reads and writes it. */
export const OWNER_ONLY = 0o600;

/** The part of a file's status that all runtimes report. */
export interface FileFacts {
  readonly dev: number;
  readonly ino: number | null;
  readonly mtime: Date | null;
}

/**
 * Opens a database, and creates it with its folder if there is none. What is new is closed to other
 * users, and what exists keeps its mode.
 */
export function openDatabase(path: string): DatabaseSync {
  for (const name of ["read", "write"] as const) checkPermission({ name, path });
  makeFolder(dirname(path));
  createPrivately(path);
  return new DatabaseSync(path);
}

/** A new default folder appears in a project without being asked for, so git is to ignore it. */
function makeFolder(path: string): void {
  const missing = missingFolders(resolve(path));
  mkdirSync(path, { recursive: true, mode: 0o700 });
  for (const folder of missing) syncFolder(dirname(folder)); // SQLite syncs only that of its files
  const [outermost = ""] = missing;
  if (!Object.values<string>(DEFAULT_FOLDERS).includes(basename(outermost))) return;
  writeFileSync(join(outermost, ".gitignore"), "*\n", { mode: OWNER_ONLY });
}

/**
 * The folders that a path lacks, from the outermost on. `mkdirSync` would name that one, but Deno
 * counts each folder that it may not read as new.
 */
function missingFolders(path: string): string[] {
  const isMissing = path !== dirname(path) && isGranted({ name: "read", path }) &&
    !existsSync(path);
  return isMissing ? [...missingFolders(dirname(path)), path] : [];
}

/**
 * Makes the names in a folder survive a power failure, where the system and the permissions allow.
 */
export function syncFolder(path: string): void {
  if (!isGranted({ name: "read", path })) return;
  let folder: number | undefined;
  try {
    folder = openSync(path, "r");
    fsyncSync(folder);
  } catch {
    // Windows and some file systems sync no folder. SQLite ignores that too.
  } finally {
    if (folder !== undefined) closeSync(folder);
  }
}

/**
 * Creates an empty database if there is none, since SQLite would let all users read it. SQLite
 * gives the "-wal", "-shm" and "-journal" files the mode of their database.
 */
export function createPrivately(path: string): void {
  // Closing a file that exists would drop this process's locks on it, so "x" opens none. It does
  // not follow a symbolic link either, whose target may be missing.
  const isLink = lstatSync(path, { throwIfNoEntry: false })?.isSymbolicLink();
  try {
    closeSync(openSync(path, isLink && !statOf(path) ? "a" : "wx", OWNER_ONLY));
  } catch (error) {
    if (propertiesOf(error)["code"] !== "EEXIST") throw error;
  }
}

/**
 * Opens a database that exists, for reading, so that its folder is unchanged after it is closed.
 *
 * Only a connection that could write removes the "-wal" and "-shm" files that it has made. But it
 * would also merge a "-wal" file that a crash has left. So the connection is read-only if there is
 * such a file, and otherwise merely refuses statements that write.
 *
 * On a full or read-only disk, those files cannot be made. No writer can open the database there
 * either, so it is read without them.
 */
export function openToRead(path: string): DatabaseSync {
  const database = new DatabaseSync(path, { readOnly: statOf(`${path}-wal`) !== undefined });
  database.exec("PRAGMA query_only = ON");
  if (!lacksSharedMemory(database) || statSync(`${path}-wal`, { throwIfNoEntry: false })?.size) {
    return database;
  }
  database.close();
  return new DatabaseSync(`${pathToFileURL(path).href}?immutable=1`, { readOnly: true });
}

/**
 * Whether the "-shm" file cannot be made. Any other error is left to the first query of the caller.
 */
export function lacksSharedMemory(database: DatabaseSync): boolean {
  try {
    database.exec("PRAGMA schema_version");
    return false;
  } catch (error) {
    return /disk I\/O error|unable to open/.test(asError(error).message);
  }
}

/** The names in a folder; none if the path is no folder. */
export function entriesOf(folder: string): string[] {
  try {
    return readdirSync(folder);
  } catch (error) {
    if (["ENOENT", "ENOTDIR"].includes(String(propertiesOf(error)["code"]))) return [];
    throw error;
  }
}

/** The status of a file; `undefined` if there is no such file. */
export function statOf(path: string): FileFacts | undefined {
  // Commits look at several files, and on Deno `node:fs` takes four times as long for that.
  const { Deno: deno } = globalThis as { readonly Deno?: { statSync(path: string): FileFacts } };
  try {
    return deno?.statSync(path) ?? statSync(path);
  } catch (error) {
    if (propertiesOf(error)["code"] === "ENOENT") return undefined;
    throw error;
  }
}

/** Identifies an open file, to detect that another one has taken its name. */
export function inodeOf(file: FileFacts | undefined): string | undefined {
  return file && `${file.dev}:${file.ino}`;
}

/**
 * Tells a file from all other open ones. The ids of NTFS have 64 bits, so those of two files can
 * round to the same number. But on Windows an open database keeps its path.
 */
export function identityOf(path: string, platform: string = process.platform): string | undefined {
  const inode = inodeOf(statOf(path));
  return inode !== undefined && platform === "win32" ? realpathSync(path) : inode;
}

/**
 * The name under which a file or folder is stored: on Windows, that of a device gets a "+" in
 * front.
 *
 * What exists keeps its name. So do all names on other systems, where such files are stored
 * under their plain names.
 */
export function storedName(
  folder: string,
  name: string,
  platform: string = process.platform,
): string {
  if (platform !== "win32" || !DEVICE.test(name)) return name;
  try {
    if (readdirSync(folder).includes(name)) return name; // `existsSync` would find the device
  } catch {
    // There is no folder yet.
  }
  return `+${name}`;
}

/**
 * Watches the locks that the process has on some files when this is made.
 *
 * It reads them from `/proc` on Linux, for which Deno needs `--allow-all`. Where that fails,
 * `fromProc` returns `undefined`, and nothing is watched. The paths must be real paths.
 */
export class LockProbe {
  /** The `fdinfo` files. They stay open, since opening one costs more than reading it. */
  readonly #reports: number[] = [];
  readonly #buffer = Buffer.alloc(256);

  constructor(paths: readonly string[]) {
    const missing = new Set(paths);
    for (const descriptor of descriptorsNewestFirst()) {
      const file = pathOfOpenFile(descriptor);
      if (file === undefined || !missing.has(file)) continue;
      const report = fromProc(`self/fdinfo/${descriptor}`, (path) => openSync(path, "r"));
      if (report === undefined) continue;
      if (this.#showsLock(report)) {
        this.#reports.push(report);
        missing.delete(file); // a process loses all its locks on a file at once
      } else closeSync(report);
      if (missing.size === 0) return;
    }
  }

  /** Whether all locks are still held. Also `true` where the system does not report locks. */
  get isLocked(): boolean {
    return this.#reports.every((report) => this.#showsLock(report));
  }

  close(): void {
    for (const report of this.#reports.splice(0)) closeSync(report);
  }

  #showsLock(report: number): boolean {
    try {
      const length = readSync(report, this.#buffer, 0, this.#buffer.length, 0);
      return this.#buffer.toString("latin1", 0, length).includes("lock:");
    } catch {
      return false; // the descriptor is closed
    }
  }
}

/** The id of the running kernel. Only processes under one kernel can share locks. */
export function kernelId(): string | undefined {
  return fromProc("sys/kernel/random/boot_id", (path) => readFileSync(path, "utf8"))?.trim();
}

/** The path that an open file has now. That of a deleted or replaced file ends in " (deleted)". */
export function pathOfOpenFile(descriptor: number): string | undefined {
  return fromProc(`self/fd/${descriptor}`, (path) => readlinkSync(path));
}

/**
 * Yields all descriptors of the process, which may be thousands. A file gets the lowest free
 * number, so those that were just opened are usually right below the one that is free now.
 */
function* descriptorsNewestFirst(): Generator<number> {
  const free = fromProc("self/stat", (path) => openSync(path, "r"));
  if (free === undefined) return;
  closeSync(free);
  for (let descriptor = free - 1; descriptor >= 0; descriptor--) yield descriptor;
  const all = fromProc("self/fd", (path) => readdirSync(path)) ?? [];
  yield* all.map(Number).filter((descriptor) => descriptor >= free);
}
