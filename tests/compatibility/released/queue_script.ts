/** Takes a turn with a stored queue; prints a line when the queue is closed. */

import process from "node:process";
import { takeTurn } from "./stored_queue.ts";

const [, , storage = "", turn = "", release = ""] = process.argv;
await takeTurn(JSON.parse(storage), Number(turn), release);
// deno-lint-ignore no-console -- the line is what the test waits for
console.log("done");
