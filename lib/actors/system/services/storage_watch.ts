/** The failures of the storages of one system, as a service. */

import { StorageFailures } from "../../../base/platform/storage_failures.ts";
import { shortText } from "../node_log.ts";
import type { ServiceHost } from "./service_host.ts";

/** Adds the failures to the figures of a node, from when it first uses a storage. */
export class StorageWatch extends StorageFailures {
  constructor(host: ServiceHost) {
    super(host.clock);
    host.addFigures(() => ({
      storageFailures: this.count,
      storageTroubles: this.troubles.map((one) => ({ ...one, error: shortText(one.error) })),
    }));
  }
}
