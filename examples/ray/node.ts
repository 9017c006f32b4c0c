/**
 * A node inside a Ray actor. It finds the other nodes without any configuration.
 *
 * @module
 */

// deno-lint-ignore-file no-console -- an example shows its output

import process from "node:process";
import * as pul from "@pulsing/core";

const runtime = process.argv[2] ?? "somebody";

class Greeter {
  constructor() {
    pul.mount(this, { name: `greeters/${runtime}` });
  }
  greet(name: string) {
    return `hello ${name}, from ${runtime}`;
  }
}

await pul.initInsideRay({ logger: pul.silentLogger });
new Greeter();
console.log(`${runtime} is ready`);
