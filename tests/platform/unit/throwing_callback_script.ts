/** Aborts a signal whose first callback throws, and prints what happens in which order. */

import process from "node:process";
import { whenAborted } from "../../../lib/base/platform/when_aborted.ts";

const events: string[] = [];
process.on("uncaughtException", ({ message }) => {
  process.stdout.write(`${events.join(", ")}, uncaught: ${message}\n`);
});

const controller = new AbortController();
whenAborted(controller.signal, () => {
  throw new Error("broken");
});
whenAborted(controller.signal, () => events.push("later callback"));
controller.abort();
events.push("abort has returned");
