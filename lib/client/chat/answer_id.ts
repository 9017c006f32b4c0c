/** The ids that a page gives to the answers that it asks for. */

import type { Random } from "../../base/platform/random.ts";

/** Returns 32 hexadecimal digits. `randomId` needs `toHex` or `Buffer`, which many browsers lack. */
export function newAnswerId(random: Random): string {
  return Array.from({ length: 32 }, () => (random.next() % 16).toString(16)).join("");
}
