/** Keeps programs of other makers from reaching anything but this machine. */

import { spawnSync } from "node:child_process";
import process from "node:process";

/** Runs a command with only a loopback. Returns its code, or `undefined` if there is no such way. */
export function inNamespace(command: readonly string[]): number | undefined {
  const user = process.getuid?.() === 0 ? [] : ["--map-current-user", "--keep-caps"];
  const enter = [...user, "--net", "sh", "-c", 'ip link set lo up && exec "$@"', "sh"];
  if (spawnSync("unshare", [...enter, "true"]).status !== 0) return undefined;
  return spawnSync("unshare", [...enter, ...command], { stdio: "inherit" }).status ?? 1;
}
