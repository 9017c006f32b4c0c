/** Today's `key_owners.ts` as the tests of the first release call it: with a system, not its host. */

import * as today from "../../../lib/services/hosting/key_owners.ts";
import { hostOf, type ServiceHost } from "../../../lib/actors/system/services/service_host.ts";
import type { ActorSystem } from "../../../mod.ts";

type WithSystem = (system: ActorSystem, ...rest: never[]) => unknown;

function withSystem(original: (host: ServiceHost, ...rest: never[]) => unknown): WithSystem {
  return (system, ...rest) => original(hostOf(system), ...rest);
}

export const actorOn: WithSystem = withSystem(today.actorOn);
export const findOn: WithSystem = withSystem(today.findOn);
export const isGone: WithSystem = withSystem(today.isGone);
export const onOwnersChange: WithSystem = withSystem(today.onOwnersChange);
export const ownerOf: WithSystem = withSystem(today.ownerOf);
