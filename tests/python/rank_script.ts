/** The rank in TypeScript beside two of `ranks.py`. It ends when both have called it. */

import * as pul from "../../mod.ts";

const done = Promise.withResolvers<void>();
let calls = 0;

if (!await pul.bootstrap({ waitTimeoutMs: 60_000 })) throw pul.bootstrap.lastReport?.error;
pul.mount({
  async callBack(name: string): Promise<string> {
    const trainer = await pul.resolve(name, { timeoutMs: 60_000 });
    const greeting = await trainer.greet("TypeScript");
    calls++;
    if (calls === 2) done.resolve();
    return greeting;
  },
}, { name: "greeter" });
await done.promise;
await pul.shutdown();
