/** A node on which 40 busy actors outrank one that fails and one that lags: prints its address. */

import { pul } from "./package.ts";

const system = await pul.actorSystem({ addr: "127.0.0.1:0", logger: pul.silentLogger });
class Idler {
  idle(): Promise<void> {
    return new Promise(() => {});
  }
}
for (let n = 0; n < 40; n++) {
  const busy = await system.spawnClass(Idler, { concurrency: "interleaved" });
  for (let call = 0; call < 100; call++) void busy.idle();
}
const lagging = await system.spawnClass(Idler, { name: "lagging", concurrency: "sequential" });
for (let call = 0; call < 25; call++) void lagging.idle();
const failing = await system.spawn({ receive: () => Promise.reject(new Error("no")) }, {
  name: "failing",
});
setInterval(() => failing.ask(0).catch(() => {}), 50);
// deno-lint-ignore no-console -- the first line is what the test waits for
console.log(system.addr);
