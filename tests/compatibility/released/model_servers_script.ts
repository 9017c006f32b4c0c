/** A router of a release, which also offers the server in its argument: prints its address. */

import process from "node:process";
import type * as models from "../../../lib/openai/mod.ts";
import { entry, startSystem } from "./package.ts";

const { openai, serveUpstream } = await entry<typeof models>("openai");
const system = await startSystem({ http: openai({ discover: true }).fetch });
await serveUpstream({ url: process.argv[2]!, system });
// deno-lint-ignore no-console -- the first line is what the test waits for
console.log(system.addr);
