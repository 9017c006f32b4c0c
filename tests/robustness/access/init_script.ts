/** Starts the global system with the options in its argument, and shuts it down. */

import * as pul from "../../../mod.ts";

await pul.init(JSON.parse(Deno.args[0]!));
await pul.shutdown();
