/** Loads `cluster_network.ts`, with links and gossip, when the first system needs it. */

import { LateModule } from "../../world/late_module.ts";

/** Shared by all systems of the thread. */
export const networkCode: LateModule<typeof import("./cluster_network.ts")> = new LateModule(() =>
  import("./cluster_network.ts")
);
