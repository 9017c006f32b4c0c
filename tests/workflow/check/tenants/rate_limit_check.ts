/**
 * Beside one tenant's backlog at a rate limit, another tenant's step begins within two turns, and a
 * lone urgent step next. The backlog takes no memory. All that also holds after a crash.
 *
 * The backlog has 3 000 runs, or 100 000 in the long form. Select cases by a part of their names:
 * `--size 20000 --only "rate limit"`.
 */

import { checkEverywhere } from "./processes.ts";

checkEverywhere("turns at a rate limit", new URL("./rate_limit_node.ts", import.meta.url));
