/** `deno task check entities`: entities in real processes under faults. */

import { runTool } from "../../tools/command_line.ts";
import { checkUnderFaults } from "./real_faults.ts";

await runTool((args) => checkUnderFaults("entities", args));
