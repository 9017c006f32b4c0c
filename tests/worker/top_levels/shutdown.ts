/** Ends the program at its top level, which a worker cannot. */
import * as pul from "../../../mod.ts";

await pul.init();
await pul.shutdown();
