/** Prints a hundred free ports, and keeps its block until it is ended. */

import process from "node:process";
import { freePort } from "./loopback.ts";

const ports = await Promise.all(Array.from({ length: 100 }, freePort));
process.stdout.write(`${ports.join(" ")}\n`);
setTimeout(() => {}, 180_000);
