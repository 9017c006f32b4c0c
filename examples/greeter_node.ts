/** The script of the nodes in `17_processes.ts`. */

import * as pul from "@pulsing/core";
import { joinTestCluster } from "@pulsing/core/testing";

const Greeter = pul.remote(
  class Greeter {
    greet(name: string): string {
      const runtime = "Bun" in globalThis ? "Bun" : "Deno";
      return `hello ${name} from ${runtime}`;
    }
  },
);

const system = await joinTestCluster();
await Greeter.spawn({ system, name: "greeter" });
