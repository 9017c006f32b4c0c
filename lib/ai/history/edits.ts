/**
 * Tells from which turn on a chat has changed since some version, so that a page loads only those.
 *
 * @module
 */

/** With more edits, the oldest two are merged. A page that is further behind then loads more. */
const MAX_EDITS = 8;

/**
 * The turns that were stored or removed, as a stored format. Both fields rise from each edit to the
 * next, since an edit stands for all earlier ones at or after its position.
 */
export type Edits = readonly { readonly version: number; readonly position: number }[];

export function versionOf(edits: Edits): number {
  return edits.at(-1)?.version ?? 0;
}

/** @param now The wall time. With it, versions go on rising after a chat was deleted. */
export function withEdit(edits: Edits, position: number, now: number): Edits {
  const version = Math.max(versionOf(edits) + 1, Math.floor(now));
  const all = [...edits.filter((edit) => edit.position < position), { version, position }];
  const [oldest, next, ...rest] = all;
  if (all.length <= MAX_EDITS || oldest === undefined || next === undefined) return all;
  return [{ version: next.version, position: oldest.position }, ...rest];
}

/** Returns a position before which no turn has changed since a version. */
export function firstEditedSince(edits: Edits, since: number): number {
  if (since > versionOf(edits)) return 0; // the chat was deleted or restored
  return edits.find(({ version }) => version > since)?.position ?? Infinity;
}
