/**
 * Beside one tenant's backlog under `concurrency`, another tenant's run begins within two turns,
 * and a lone urgent run next. The backlog takes no memory. All that also holds after a crash.
 *
 * The backlog has 3 000 runs, or 100 000 in the long form. Select cases by a part of their names:
 * `--size 20000 --only "postgres, bun"`.
 */

import { checkEverywhere } from "./processes.ts";

checkEverywhere("turns for slots", new URL("./slots_node.ts", import.meta.url));
