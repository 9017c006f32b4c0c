/** A small disk of its own, which a test can fill. */

import { execFileSync } from "node:child_process";
import process from "node:process";
import { skip, test } from "../harness.ts";
import { temporaryFolder } from "./temporary_folder.ts";

/** Why this process cannot mount a `tmpfs`; `undefined` if it can. */
export function whyNoMount(): string | undefined {
  const reason = "this process may not mount a disk";
  if (process.platform !== "linux" || process.getuid?.() !== 0) return reason;
  try {
    execFileSync("unshare", ["--mount", "true"], { stdio: "ignore" });
    return undefined;
  } catch {
    return reason;
  }
}

/** Runs a test on a small disk of its own, if the machine allows to create one. */
export function onSmallDisk(
  name: string,
  body: (folder: string, disk: Disk) => Promise<void>,
): void {
  const whyNot = whyNoMount();
  if (whyNot !== undefined) return skip(name, whyNot);
  test(name, async () => {
    await using folder = await temporaryFolder();
    execFileSync("mount", ["-t", "tmpfs", "-o", "size=1m", "tmpfs", folder.path]);
    try {
      await body(folder.path, {
        mount: (options) => void execFileSync("mount", ["-o", `remount,${options}`, folder.path]),
      });
    } finally {
      execFileSync("umount", [folder.path]);
    }
  });
}

/** The disk of {@link onSmallDisk}. It has 1 MiB. */
export interface Disk {
  /** Remounts the disk with other options while it is in use. */
  mount(options: string): void;
}
