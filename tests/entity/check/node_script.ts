/** A process that hosts the subjects. Its argument has their options, as JSON. */

import process from "node:process";
import { joinTestCluster } from "../../../lib/testing/mod.ts";
import { subjectsOf } from "./subjects.ts";

const { tracePath, init, ...options } = JSON.parse(process.argv.at(-1)!);
for (const subject of subjectsOf(tracePath)) subject.declare(options);
await joinTestCluster(init);
