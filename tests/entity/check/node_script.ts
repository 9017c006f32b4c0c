/** A process that hosts ledgers and journals. Its argument is their options, as JSON. */

import process from "node:process";
import { joinTestCluster } from "../../../lib/testing/mod.ts";
import { JOURNALS, LEDGERS } from "./subjects.ts";

for (const subject of [LEDGERS, JOURNALS]) subject.declare(JSON.parse(process.argv.at(-1)!));
await joinTestCluster();
