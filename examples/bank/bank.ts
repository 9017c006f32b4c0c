// The application. It imports nothing of the simulator, and uses the runtime's timers and clock.
import * as pul from "@pulsing/core";
import { Account, account, retry } from "./account.ts";
import type { Files } from "./journal.ts";
import type { Mistakes } from "./mistakes.ts";
import { CUSTOMERS, Overview } from "./overview.ts";
import { Teller } from "./teller.ts";

/** Days are short in this bank. */
export const DAY_MS = 15_000;

/** Each node has a treasurer. At midnight the one on the leader pays a coin of interest. */
class Treasurer {
  onStart(): void {
    setTimeout(() => {
      const day = Math.floor(Date.now() / DAY_MS) % 360;
      if (isLeader()) void retry(() => account("savings").payInterest(day));
      this.onStart();
    }, DAY_MS - Date.now() % DAY_MS);
  }
}

/** The leader is the living node with the lowest address. */
function isLeader(): boolean {
  const system = pul.getSystem();
  const living = system.members().filter(({ status }) => status === "alive");
  return living.map(({ addr }) => addr).sort()[0] === system.addr;
}

/** Starts the part of the bank that belongs on one of its three nodes. */
export async function startBank(index: number, files: Files, mistakes: Mistakes): Promise<void> {
  const system = pul.getSystem();
  const name = CUSTOMERS[index] ?? "savings";
  await system.spawnClass(Account, { name, args: [name, files, mistakes] });
  await system.spawnClass(Teller, { name: "teller", args: [files, mistakes] });
  await system.spawnClass(Treasurer, { name: "treasurer" });
  if (index === 2) await system.spawnClass(Overview, { name: "overview", args: [mistakes] });
}
