/**
 * Warns of entity classes whose data would not come back as their author expects when an entity has
 * left memory and is loaded again.
 *
 * There are two cases: an initial state that differs at each start, and a stored list or map whose
 * field seems to have been renamed. Both are checked when an instance is constructed. They are
 * warnings and not errors, since each can be intended.
 *
 * @module
 */

import { checksumOf } from "../../../base/platform/checksum.ts";
import { type CollectionHead, holdsInstances } from "../storage/record_codec.ts";
import type { EntityCell } from "./entity_cell.ts";

/** For how many keys of a class the initial state is remembered. */
const MAX_KEYS = 64;

/** For each declaration of a class: checksums of the initial states of keys without a record. */
const initialStates = new WeakMap<object, Map<string, number>>();

/** Warns if a key without a record wakes with another state than before, such as a random id. */
export function checkInitialState({ host, key, label }: EntityCell, state: Uint8Array): void {
  if (holdsInstances(state)) return; // a `toData` that encrypts gives other bytes each time
  const known = initialStates.get(host.definition) ?? new Map<string, number>();
  const before = known.get(key);
  const now = checksumOf([state]);
  if (known.size >= MAX_KEYS) known.clear();
  known.set(key, now);
  initialStates.set(host.definition, known);
  if (before === undefined || before === now) return;
  host.warnOnce(
    "the initial state differs at each wake, and is not stored until it changes: if an id or a " +
      "time in it must last, set it in onStart, as in this.state.id ??= …",
    { actor: label },
  );
}

/** Forgets a key that has stored its state. It gets an initial state again only after a delete. */
export function forgetInitialState({ host, key }: EntityCell): void {
  initialStates.get(host.definition)?.delete(key);
}

/** Warns if a record has a collection that its class lacks, and lacks one that its class has. */
export function checkCollections(
  { host, label }: EntityCell,
  fields: readonly string[],
  stored: readonly CollectionHead[],
): void {
  const left = stored.find(({ name, kind, first, length }) =>
    !fields.includes(name) && (kind === "map" || first < length)
  );
  const added = left && fields.find((field) => stored.every(({ name }) => name !== field));
  if (added === undefined) return;
  host.warnOnce(
    "a stored collection has no field any more, and a new field is empty: to rename one, keep " +
      "both fields and copy the items in onStart",
    { actor: label, stored: left?.name, field: added },
  );
}
