/**
 * How a node announces that one of its actors is restarting: it registers an extra name, the mark,
 * in the cluster's registry of actor names. Callers then prefer other actors with the same name.
 *
 * The actor's own entry stays as it is. A node that heard of a newer version of that entry before
 * it got the entry would take the actor for stopped. Older nodes also pass on a name, but would
 * drop a new field.
 *
 * @module
 */

import type { ActorId, ActorPath } from "../../base/address.ts";

const PREFIX = "system/restarting/";

/** The name that exists while an actor is restarting. It leads to its node's system actor. */
export function restartMarkOf(actorId: ActorId): ActorPath {
  return PREFIX + actorId;
}

/** Whether a name is such a mark, and so is not listed. */
export function isRestartMark(path: ActorPath): boolean {
  return path.startsWith(PREFIX);
}
