/** `deno task check workflows`: workflows in real processes under faults. */

import { runTool } from "../../tools/command_line.ts";
import { checkUnderFaults } from "../../entity/check/real_faults.ts";

await runTool((args) => checkUnderFaults("workflows", args));
