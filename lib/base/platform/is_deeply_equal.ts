/** Compares two values by their content, with the comparison that the runtime provides. */

import { isDeepStrictEqual } from "node:util";

/** Whether two values have the same classes and enumerable fields, also in maps and sets. */
export function isDeeplyEqual(one: unknown, other: unknown): boolean {
  return isDeepStrictEqual(one, other);
}
