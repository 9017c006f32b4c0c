/** A class that `limited_program.ts` spawns in a worker. */

import { remote } from "../../mod.ts";

remote(class Echo {}, { module: import.meta.url });
