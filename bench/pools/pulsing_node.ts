/** A node for one member of the pool. Its arguments are its seeds, and it sends its address. */

import process from "node:process";
import * as pul from "../../mod.ts";
import "./computer.ts";

const system = await pul.actorSystem({ addr: "127.0.0.1:0", seeds: process.argv.slice(2) });
process.on("disconnect", () => process.exit());
process.send?.(`${system.addr}`);
