/** A node in a process of its own, with options from JSON: prints its address. */

import process from "node:process";
import { Host } from "./host.ts";

const [, , name = "", options = ""] = process.argv;
const host = new Host();
const addr = await host.start(name, JSON.parse(options));
host.at(name).mount(host, { name: "host" });
// deno-lint-ignore no-console -- the first line is what the test waits for
console.log(addr);
