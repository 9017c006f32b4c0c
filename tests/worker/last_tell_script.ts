/** A script that tells a worker something slow, and ends without a shutdown. */

import process from "node:process";
import { isMainThread } from "node:worker_threads";
import * as pul from "../../mod.ts";

class Printer {
  print(text: string): void {
    process.stdout.write(`${text}\n`);
  }
}

class SlowActor {
  async work(): Promise<void> {
    await new Promise((resolve) => setTimeout(resolve, 300));
    await (await pul.resolve<typeof Printer>("printer")).print("handled");
  }
}

const Slow = pul.remote(SlowActor, { module: import.meta.url });

if (isMainThread) {
  const system = await pul.init({ limits: { workerProbeMs: 20 } });
  await system.spawnClass(Printer, { name: "printer" });
  await pul.tell(await Slow.spawn({ placement: "worker" })).work();
}
