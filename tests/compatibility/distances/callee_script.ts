/** The other end in a process of its own: prints its address, then serves until it is ended. */

import process from "node:process";
import * as pul from "../../../mod.ts";
import { LINKS, nodeOptions } from "./node_options.ts";
import "../../actor/context_witness.ts";
import "./class_subjects.ts";
import "./keeper.ts";
import "./subjects.ts";
import "./tenant_subjects.ts";

const link = LINKS.find(({ name }) => name === process.argv[2]);
if (link === undefined) throw new RangeError(`Cannot find link "${process.argv[2]}"`);
const { addr, nodeId } = await pul.actorSystem({ storage: "memory", ...nodeOptions(link, []) });
// deno-lint-ignore no-console -- the first line is what the caller waits for
console.log(`${addr} ${nodeId}`);
