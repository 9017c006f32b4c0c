/** A process with a run that awaits a rejection too late. Prints the error with which the run ends. */

import process from "node:process";
import * as pul from "../../mod.ts";

const [storagePath = "", start] = process.argv.slice(-2);
// Each process is a minute later than the one before, so it need not wait for that one's lease.
const now = Date.now;
Date.now = () => now() + Number(start) * 60_000;

const Trip = pul.workflow("trip", async (run) => {
  const book = async (what: string) => {
    await run.step(what, () => {
      if (what === "flight") throw new pul.PulsingBusinessError("full", "No seat is left.");
    });
    await run.sleep("confirmation", { afterMs: 30_000 });
    await book(what);
  };
  const hotel = book("hotel");
  const flight = book("flight");
  return [await hotel, await flight];
}, { storagePath });

// Without this handler, the rejection would only be logged.
process.on("unhandledRejection", () => process.exit(1));
void main();

async function main() {
  await pul.init({ logger: pul.silentLogger });
  await Trip.at("ann").start();
  await Trip.at("ann").result().catch(({ message }) => process.stdout.write(message));
  await pul.shutdown();
}
