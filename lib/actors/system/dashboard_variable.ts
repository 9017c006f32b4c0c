/** `PULSING_DASHBOARD`. The live page is built on the system, so `mod.ts` says how to load it. */

import { type Environment, settingOf, systemEnvironment } from "../../base/platform/environment.ts";
import type { ActorSystem } from "./actor_system.ts";

type Serve = (system: ActorSystem) => Promise<void>;

let load: ((port: number) => Promise<Serve>) | undefined;

/** Sets how the page is loaded; called once by `mod.ts`. */
export function setDashboardLoader(loader: typeof load): void {
  load = loader;
}

/** Loads the page if the variable is set. Throws a `TypeError` if its value is not a port. */
export function loadDashboard(
  environment: Environment = systemEnvironment,
): Promise<Serve> | undefined {
  const port = settingOf(environment, "PULSING_DASHBOARD");
  if (port === "") return undefined;
  if (/^\d+$/.test(port) && Number(port) <= 65_535) return load?.(Number(port));
  throw new TypeError(`Cannot use PULSING_DASHBOARD with "${port}": expected a port, such as 7790`);
}
