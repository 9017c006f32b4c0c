/**
 * The entities of each system: a router for every class that it calls, a host for those it runs.
 *
 * ```text
 * proxy ─► Router ─► Lane ══ link ══► EntityHost ─► Slot ─► EntityCell ─► the method
 *            │                          │   │                   │
 *            └────── KnownHosts ────────┘   Handover, Alarms    RecordWriter ─► EntityStorage
 * ```
 *
 * @module
 */

import type { ActorSystem } from "../system/actor_system.ts";
import { resourcesOf, runningNodes } from "../system/services/system_internals.ts";
import { Router } from "./calls/router.ts";
import type { EntityDefinition } from "./entity_types.ts";
import { HostLifecycle } from "./host/host_lifecycle.ts";

const routers = new WeakMap<ActorSystem, Map<string, Router>>();
const lifecycles = new WeakMap<Router, HostLifecycle>();

/** The router of a system for one class. */
export function routerOf(system: ActorSystem, name: string): Router {
  let byName = routers.get(system);
  if (byName === undefined) routers.set(system, byName = new Map());
  let router = byName.get(name);
  if (router === undefined) byName.set(name, router = new Router(system, name));
  return router;
}

/** Runs the entities of a class on a system, in place of an earlier class of the same name. */
export function host(system: ActorSystem, definition: EntityDefinition): void {
  if (resourcesOf(system).draining.aborted) return;
  const router = routerOf(system, definition.name);
  const lifecycle = new HostLifecycle(
    system,
    definition,
    router.owners,
    lifecycles.get(router)?.close(),
  );
  lifecycles.set(router, lifecycle);
}

/** Undoes {@link host} on all systems. */
export async function unhost(definition: EntityDefinition): Promise<void> {
  await Promise.all(
    runningNodes().map((system) => {
      const router = routers.get(system)?.get(definition.name);
      const lifecycle = router && lifecycles.get(router);
      return lifecycle?.definition === definition ? lifecycle.close() : undefined;
    }),
  );
}
