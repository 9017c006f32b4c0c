/** A node inside a Ray actor, with an actor that the Python objects of `mounted.py` call. */

import * as pul from "@pulsing/core";

class Greeter {
  greet(message: string): string {
    return `TypeScript got ${message}`;
  }
}

if (!await pul.bootstrap({ waitTimeoutMs: 60_000 })) throw pul.bootstrap.lastReport?.error;
await pul.getSystem().spawnClass(Greeter, { name: "greeter" });
