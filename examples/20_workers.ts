/**
 * How to run actors on other CPU cores, in worker threads.
 *
 * @module
 */

// deno-lint-ignore-file no-console -- an example shows its output

import * as pul from "@pulsing/core";

class PrimesActor {
  found = 0;

  /** Blocks its thread while it computes. */
  below(limit: number): number {
    let count = 0;
    for (let n = 2; n < limit; n++) {
      let isPrime = true;
      for (let d = 2; d * d <= n && isPrime; d++) isPrime = n % d !== 0;
      if (isPrime) count++;
    }
    return this.found += count;
  }
  async passOn(other: pul.ActorProxy<PrimesActor>, limit: number): Promise<number> {
    return await other.below(limit); // from worker to worker
  }
  async crash(): Promise<void> {
    setTimeout(() => {
      throw new Error("outside of any call");
    });
    await new Promise(() => {}); // never answers
  }
}

// A worker imports the module of the class, so the class has to name its module.
export const Primes: pul.RemoteClass<typeof PrimesActor> = pul.remote(PrimesActor, {
  name: "Primes",
  module: import.meta.url,
  restartPolicy: "on-failure",
});

// Because workers import this module, the program itself must run only in the main thread.
if (import.meta.main) {
  await using system = await pul.actorSystem({ workers: 2, logger: pul.silentLogger });
  const spawn = (name: string) => Primes.spawn({ system, name, placement: "worker" });
  const [one, two] = [await spawn("one"), await spawn("two")];
  console.log("both at once:", await Promise.all([one.below(10_000), two.below(20_000)]));
  console.log("from worker to worker:", await one.passOn(two, 100));
  console.log("one node:", one.$ref.nodeId === system.nodeId, system.members().length);

  // An error outside of a call ends the thread. The actor is restarted in another thread.
  console.log("under way:", await one.crash().catch((error) => error.kind));
  const same = await Primes.resolve("one", { system });
  console.log("made anew:", await same.below(100));
}
