/** Runs programs where they reach no other machine, and no other machine reaches them. */

import { spawnSync } from "node:child_process";
import process from "node:process";

/** An address of the namespace of {@link isolated} that is not a loopback address. */
export const OUTER_HOST = "192.0.2.1";

/** Runs a command with only a loopback. Returns its code, or `undefined` if there is no such way. */
export function inNamespace(command: readonly string[]): number | undefined {
  if (!canIsolate()) return undefined;
  return spawnSync(...isolated(command), { stdio: "inherit" }).status ?? 1;
}

/** A command that runs in a network namespace with only the loopback, which has {@link OUTER_HOST}. */
export function isolated(command: readonly string[]): [string, string[]] {
  const script = 'PATH="$PATH:/usr/sbin:/sbin"; ip link set lo up && ' +
    `ip address add ${OUTER_HOST}/32 dev lo && exec "$@"`;
  const unproxied = ["env", "no_proxy=*", "NO_PROXY=*"];
  const user = process.getuid?.() === 0 ? [] : ["--map-current-user", "--keep-caps"];
  const enter = [...user, "--net", "sh", "-c", script, "sh"];
  return ["unshare", [...enter, ...unproxied, ...command]];
}

/** Whether {@link isolated} works here. */
export function canIsolate(): boolean {
  return spawnSync(...isolated(["true"]), { stdio: "ignore" }).status === 0;
}
