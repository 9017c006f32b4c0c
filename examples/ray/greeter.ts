/** A node that joins those of a Ray cluster, with an actor that the objects of `mounted.py` call. */

import * as pul from "@pulsing/core";

class Greeter {
  greet(message: string): string {
    return `TypeScript got ${message}`;
  }
}

if (!await pul.bootstrap({ ray: true, waitTimeoutMs: 60_000 })) {
  throw pul.bootstrap.lastReport?.error;
}
await pul.getSystem().spawnClass(Greeter, { name: "greeter" });
