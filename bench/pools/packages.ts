/** The peers of the pool bench. They are installed into the user's cache when the bench first runs. */

import { createRequire } from "node:module";
import { homedir } from "node:os";
import { join } from "node:path";

export const VERSIONS = { piscina: "5.4.0", tinypool: "2.2.0" } as const;

export const FOLDER: string = join(homedir(), ".cache", "pulsing-bench-pools");

/** Loads one of the peers. It has no types, since the project is checked without them. */
export const load: ReturnType<typeof createRequire> = createRequire(join(FOLDER, "package.json"));
