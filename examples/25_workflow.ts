/**
 * How to write a workflow: a function that goes on after a restart, and skips its finished steps.
 *
 * @module
 */

// deno-lint-ignore-file no-console -- an example shows its output

import * as pul from "@pulsing/core";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";

/** Stands for a payment service, which charges once for each idempotency key. */
const charges = new Map<string, number>();

// After a restart the function runs again from the top, so every effect belongs in a step.
const Checkout = pul.workflow("checkout", async (run, cents: number) => {
  await run.step("charge", ({ stepId }) => {
    console.log("charging", cents, "cents");
    charges.set(stepId, cents); // a crash can repeat a step, but with the same stepId
  });
  const address = await run.waitFor<string>("address"); // may come days later
  await run.step("ship", ({ attempt }) => {
    console.log("shipping, attempt", attempt);
    if (attempt === 1) throw new Error("The carrier does not answer");
  }, { minBackoffMs: 10 });
  return `shipped to ${address}`;
}, { version: 1 }); // if a deploy renames "charge", a waiting run pauses and is not charged again

using cleanup = new DisposableStack();
const folder = mkdtempSync(`${tmpdir()}/checkouts-`);
cleanup.defer(() => rmSync(folder, { recursive: true }));
const storage = `sqlite:${folder}`; // several machines share "postgresql://…" instead

await pul.init({ storage });
await Checkout.at("order-7").start(250);
while ((await Checkout.at("order-7").status()).state !== "waiting") await sleep(10);
await pul.shutdown();
console.log("the node stopped while the run waited");

await pul.init({ storage });
const order = Checkout.at("order-7");
console.log("started twice:", await order.start(250)); // an id is started only once
await order.send("address", "12 Elm Street");
console.log(await order.result());
console.log("charges:", charges.size);
await pul.shutdown();
