/** Reads what a program resolves: a name, a path, or the `actor://` address of a reference. */

import {
  type ActorId,
  type ActorPath,
  isActorAddress,
  lookupPath,
  type NodeId,
  parseAddress,
} from "../../address.ts";
import type { ResolveSteps } from "../builders/resolve_builder.ts";

/** Where to look for an actor by its name. */
export interface NamedPlace {
  readonly kind: "named";
  readonly path: ActorPath;
  /** The given options, with the node of the address. */
  readonly steps: ResolveSteps;
}

/** Where to look for an actor. */
export type Place = NamedPlace | { readonly kind: "actor"; readonly actorId: ActorId };

/**
 * Reads a name, a path or an address.
 *
 * @throws {TypeError} It is malformed, or its address and the options name different nodes.
 */
export function placeOf(name: string, steps: ResolveSteps): Place {
  if (!isActorAddress(name)) return { kind: "named", path: lookupPath(name), steps };
  const address = parseAddress(name);
  if (address.kind === "actor") return address;
  const { path } = address;
  if (address.kind === "named") return { kind: "named", path, steps };
  const { nodeId } = address;
  if (steps.nodeId !== undefined && steps.nodeId !== nodeId) throw otherNode(name, steps.nodeId);
  return { kind: "named", path, steps: { ...steps, nodeId } };
}

/**
 * The same as {@link placeOf} for what needs a name.
 *
 * @throws {TypeError} Also if the address has the id of one actor and no name.
 */
export function namedPlaceOf(name: string, steps: ResolveSteps): NamedPlace {
  const place = placeOf(name, steps);
  if (place.kind === "named") return place;
  throw new TypeError(
    `Cannot look for other actors of "${name}": it is the address of one actor without a name, ` +
      "pass it to resolve",
  );
}

function otherNode(address: string, nodeId: NodeId): TypeError {
  return new TypeError(
    `Cannot resolve "${address}" on node ${nodeId}: the address names another node`,
  );
}
