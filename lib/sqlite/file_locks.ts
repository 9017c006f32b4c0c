/**
 * What Linux tells about the file locks of this process. Deno lets only `--allow-all` ask.
 *
 * @module
 */

import { readdirSync, readFileSync, readlinkSync } from "node:fs";
import process from "node:process";
import { isGranted } from "../world/runtime.ts";

/** Returns a test of whether the files that are locked now still are. It passes if nobody tells. */
export function lockProbe(paths: readonly string[]): () => boolean {
  const isLocked = (descriptor: string) =>
    fromProc(`self/fdinfo/${descriptor}`, readText)?.includes("lock:");
  const descriptors = (fromProc("self/fd", (path) => readdirSync(path)) ?? []).filter((one) =>
    paths.includes(fromProc(`self/fd/${one}`, (path) => readlinkSync(path)) ?? "") && isLocked(one)
  );
  return () => descriptors.every((one) => isLocked(one) !== false);
}

/** The id of the running kernel. Only processes under one kernel can share locks. */
export function kernelId(): string | undefined {
  return fromProc("sys/kernel/random/boot_id", readText)?.trim();
}

function readText(path: string): string {
  return readFileSync(path, "utf8");
}

let mayAsk: boolean | undefined;

function fromProc<R>(name: string, read: (path: string) => R): R | undefined {
  mayAsk ??= process.platform === "linux" && isGranted({ name: "read", path: "/proc" });
  try {
    return mayAsk ? read(`/proc/${name}`) : undefined;
  } catch {
    return undefined; // not mounted, not allowed, or closed meanwhile
  }
}
