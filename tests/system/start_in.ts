/** A system whose default folders are not in the project. */

import process from "node:process";
import * as pul from "../../mod.ts";

/** Starts a system in a directory, and goes back at once. The system must stay there. */
export function startIn(
  directory: string,
  options: pul.InitOptions = {},
): Promise<pul.ActorSystem> {
  const before = process.cwd();
  process.chdir(directory);
  try {
    return pul.actorSystem({ logger: pul.silentLogger, ...options });
  } finally {
    process.chdir(before);
  }
}
