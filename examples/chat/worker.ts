/**
 * A worker process: it joins the router and adds one instance of the models.
 *
 * Its arguments are its name, the router's address, and the chat model unless it serves samples.
 *
 * @module
 */

import process from "node:process";
import * as pul from "@pulsing/core";
import { Models } from "./models.ts";

const [name = "worker", seed = "127.0.0.1:7800", model = ""] = process.argv.slice(2);

process.stdin.on("end", () => process.exit()).resume(); // the router has ended

await pul.init({
  addr: "127.0.0.1:0",
  seeds: [seed],
  shutdownOnSignal: true,
  limits: { shutdownTimeoutMs: 60_000 }, // time to finish the running answers
});

// Inference blocks its thread. On the main thread, a long prompt would make this node look dead.
await Models.spawn({
  name: "services/models",
  args: [name, model],
  placement: "worker",
  timeoutMs: Infinity,
});
