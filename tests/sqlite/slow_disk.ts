/** Gives a child process a slow disk, through the preloaded library `slow_disk.c`. */

import { execFileSync, spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { fileURLToPath } from "node:url";

/** The disk of one process. */
export interface SlowDisk {
  /** The shortest and the longest time of a sync. */
  readonly syncMs: readonly [low: number, high: number];
  /** A file for {@link readCounts}. */
  readonly counts?: string;
  /** A file to which all writes and syncs are appended; see `check/trace.ts`. */
  readonly trace?: string;
}

/** The syncs of a process so far. */
export interface SyncCounts {
  /** Those on the main thread. */
  readonly inLoop: number;
  /** The time that they took. */
  readonly blockedMs: number;
  /** Those on other threads. */
  readonly outside: number;
}

/** Why the library cannot be used here; `undefined` if it can. */
export function whyNoSlowDisk(): string | undefined {
  if (process.platform !== "linux") return "it needs Linux";
  return spawnSync("cc", ["--version"]).status === 0 ? undefined : 'it needs the C compiler "cc"';
}

/** Compiles the library into a folder, and returns its path. */
export function buildSlowDisk(folder: string): string {
  const library = join(folder, "slow_disk.so");
  const source = fileURLToPath(new URL("./slow_disk.c", import.meta.url));
  execFileSync("cc", ["-O2", "-shared", "-fPIC", "-o", library, source]);
  return library;
}

/** The environment variables that give a process the disk. */
export function slowDiskEnv(library: string, disk: SlowDisk): Record<string, string> {
  return {
    LD_PRELOAD: library,
    SLOW_DISK_US: disk.syncMs.map((ms) => Math.round(ms * 1_000)).join("-"),
    ...disk.counts && { SLOW_DISK_COUNTS: disk.counts },
    ...disk.trace && { SLOW_DISK_TRACE: disk.trace },
  };
}

/** Reads the file {@link SlowDisk.counts}. */
export function readCounts(path: string): SyncCounts {
  const bytes = readFileSync(path);
  const numberAt = (index: number) => Number(bytes.readBigUInt64LE(8 * index));
  return { inLoop: numberAt(0), blockedMs: numberAt(1) / 1_000, outside: numberAt(2) };
}
