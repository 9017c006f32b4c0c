/**
 * Keeps entity classes apart when a minifier has given them the same name.
 *
 * A second declaration of a name normally counts as a reload, and gets the states of the first. So
 * if a minifier has named both `Cart` and `Room` `e`, they would share their states, and `entity`
 * throws instead. It checks at the declaration, so that the mistake already shows in a build that
 * evaluates its modules.
 *
 * @module
 */

import { hostOf } from "../../actors/system/services/service_host.ts";
import type { EntityClass, EntityDefinition } from "./entity_types.ts";

type Declared = Pick<EntityDefinition, "name" | "isNamed" | "cls" | "system">;

/**
 * Names that look minified: up to two characters, three that form no word, a leading `_`, or
 * "default", which is what remains of a default export that has lost its name.
 */
const MINIFIED = /^(?:\w{1,2}|(?![A-Z](?:[a-z]{2}|[A-Z]{2})$)\w{3}|_\w+|default)$/;

/** The declarations with a minified name that are in use. */
const claims = new Set<Declared>();

/** Whether the name is that of the class, and looks like the work of a minifier. */
export function hasMinifiedName({ name, isNamed }: Declared): boolean {
  return !isNamed && MINIFIED.test(name);
}

/**
 * Reserves a minified name for its class, until {@link releaseName} or the end of its `system`.
 *
 * @throws {TypeError} A different class has the name, and one system could host both.
 */
export function claimName(declared: Declared): void {
  if (!hasMinifiedName(declared)) return;
  for (const claim of claims) {
    const hasEnded = claim.system !== undefined && hostOf(claim.system).draining.aborted;
    if (hasEnded) claims.delete(claim);
  }
  if ([...claims].some((claim) => isConflict(claim, declared))) {
    throw new TypeError(
      `Cannot name entities "${declared.name}": the name looks minified and another class has it ` +
        'too, so they would share their states; set the option "name" of each',
    );
  }
  claims.add(declared);
}

/** Undoes {@link claimName}. */
export function releaseName(declared: Declared): void {
  claims.delete(declared);
}

function isConflict(one: Declared, other: Declared): boolean {
  const canMeet = !one.system || !other.system || one.system === other.system;
  return canMeet && one.name === other.name && !isSameClass(one.cls, other.cls);
}

/**
 * Whether two classes come from one declaration, which may have been evaluated twice.
 *
 * Equal code proves nothing once it is minified: any empty subclass becomes `class f extends e{}`.
 */
function isSameClass(one: EntityClass, other: EntityClass): boolean {
  const codeOf = (cls: EntityClass) => Function.prototype.toString.call(cls);
  const hasItsSpaces = /^[^{]*\s\{/.test(codeOf(one));
  return one === other || (hasItsSpaces && codeOf(one) === codeOf(other));
}
