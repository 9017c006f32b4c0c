/** A process that hosts ledgers. Its argument is the options of the class, as JSON. */

import process from "node:process";
import * as pul from "../../../mod.ts";
import { joinTestCluster } from "../../../lib/testing/mod.ts";
import { Ledger } from "./ledger.ts";

pul.entity(Ledger, JSON.parse(process.argv.at(-1)!));
await joinTestCluster();
