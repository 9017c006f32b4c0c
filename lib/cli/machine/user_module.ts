/** Checks and imports the user's modules that are named on the command line of `pulsing run`. */

import { existsSync } from "node:fs";
import { pathToFileURL } from "node:url";
import { asError, isPulsingError } from "../../base/errors.ts";
import { placeOf } from "../../base/platform/thrown_place.ts";
import { CommandError } from "../exit_codes.ts";

const OWN_INIT = "it calls init() with options, but this command has started the node: use flags " +
  "such as --production instead, or run the file itself";

/** @throws {CommandError} There is no such file. */
export function checkModule(path: string): void {
  if (!existsSync(path)) throw new CommandError("usage", `Cannot run "${path}": no such file`);
}

/** Whether a path or a URL leads to a file of this machine. */
export function isOnThisMachine(file: string | URL): boolean {
  return existsSync(String(file).startsWith("file://") ? new URL(file) : String(file));
}

/** Returns the exports of a file. */
export async function importModule(path: string): Promise<Readonly<Record<string, unknown>>> {
  try {
    return await import(pathToFileURL(path).href);
  } catch (thrown) {
    const error = asError(thrown);
    const place = placeOf(error);
    const why = isPulsingError(error, "already-initialized") ? OWN_INIT : error;
    throw new CommandError("failed", `Cannot run "${path}": ${why}${place ? `, at ${place}` : ""}`);
  }
}
