/** Whether a test can fill a small disk of its own. */

import { execFileSync } from "node:child_process";
import process from "node:process";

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
