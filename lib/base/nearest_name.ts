/** Finds the name that a user has probably meant, for the error about a mistyped one. */

/** Longer names are not compared, since the comparison takes quadratic time. */
const MAX_LENGTH = 100;

/**
 * Returns the known name that the fewest edits turn a given one into, ignoring case. Returns
 * `undefined` if even that needs an edit for more than half of its letters.
 */
export function nearestName(given: string, known: readonly string[]): string | undefined {
  if (given.length > MAX_LENGTH) return undefined;
  const [nearest] = known
    .map((name) => ({ name, edits: editDistance(given.toLowerCase(), name.toLowerCase()) }))
    .filter(({ name, edits }) => edits <= name.length / 2)
    .sort((one, other) => one.edits - other.edits);
  return nearest?.name;
}

/** The Levenshtein distance, computed row by row. */
function editDistance(from: string, to: string): number {
  let above = Array.from({ length: to.length + 1 }, (_, column) => column);
  for (let line = 0; line < from.length; line++) {
    let left = line + 1;
    const row = [left];
    for (let column = 0; column < to.length; column++) {
      const replaced = (above[column] ?? 0) + (from[line] === to[column] ? 0 : 1);
      left = Math.min(replaced, left + 1, (above[column + 1] ?? 0) + 1);
      row.push(left);
    }
    above = row;
  }
  return above[to.length] ?? 0;
}
