/** Actors that tell where they run. */

import { isMainThread } from "node:worker_threads";
import * as pul from "../../../mod.ts";

export const Locator = pul.remote(
  class Locator {
    where() {
      return { nodeId: pul.context().system.nodeId, isMainThread };
    }
  },
  { module: import.meta.url },
);
