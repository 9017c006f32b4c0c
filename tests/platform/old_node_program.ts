/** Removes what Node 20 lacks, starts a system, and prints the error. */

// deno-lint-ignore-file no-console -- its output is the result

import process from "node:process";
import * as pul from "../../mod.ts";

Reflect.deleteProperty(globalThis, "navigator");
Reflect.deleteProperty(Promise, "withResolvers");
Reflect.deleteProperty(Set.prototype, "union");
Reflect.deleteProperty(Uint8Array.prototype, "toHex");
Object.defineProperty(process.versions, "node", { value: "20.19.0" });

await pul.init().catch((error) => console.log(`${error.kind}: ${error.message}`));
