/** Where Chromium is, and how the checks start it. */

import { existsSync } from "node:fs";
import { delimiter, join } from "node:path";
import process from "node:process";

/** With these, it reaches only this machine. */
export const FLAGS: string[] = [
  "--disable-gpu",
  "--disable-quic",
  "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
];

export function findChromium(): string | undefined {
  const names = ["chromium", "chromium-browser", "google-chrome"];
  const folders = process.env.PATH?.split(delimiter) ?? [];
  return process.env.PULSING_TEST_CHROMIUM ??
    folders.flatMap((folder) => names.map((name) => join(folder, name))).find(existsSync);
}
