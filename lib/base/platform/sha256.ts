/** A hash that no two texts share. It loads `node:crypto`, so only modules that load late use it. */

import { createHash } from "node:crypto";

/** The SHA-256 of a text in UTF-8, as 64 hexadecimal digits. */
export function sha256Of(text: string): string {
  return createHash("sha256").update(text).digest("hex");
}
