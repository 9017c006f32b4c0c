/** The storage of a system without the option `storage`. */

import type { SystemStorage } from "../../../base/contracts/storage_options.ts";
import { type Clock, machineOf } from "../../../base/platform/clock.ts";
import { workingDirectory } from "../../../base/platform/runtime.ts";
import { propertiesOf } from "../../../base/properties.ts";
import { openAddressOf } from "./access_checks.ts";
import type { InitOptions } from "./init_options.ts";

/** Returns SQLite in its default folders, or memory for a simulated node. It touches no file. */
export function defaultStorageOf(options: InitOptions, clock: Clock): SystemStorage {
  const isSimulated = machineOf(clock) !== undefined;
  return {
    backend: isSimulated ? "memory" : "sqlite",
    directory: workingDirectory(),
    isDefault: true,
    whyChoose: whyChoose(options, isSimulated),
  };
}

function whyChoose(options: InitOptions, isSimulated: boolean): string | undefined {
  if (options.production) return "in production, a container's disk is lost at a deploy";
  const isInProcess = isSimulated || propertiesOf(options.transport)["isInProcess"] === true;
  const open = isInProcess ? undefined : openAddressOf(options);
  return open && `other machines can join at "${open}", and each would have its own folder`;
}
