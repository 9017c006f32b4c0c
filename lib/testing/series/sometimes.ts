/** `sometimes`: makes sure that a simulation reaches what it is meant to test. */

import { currentOwner } from "../code_owner.ts";

/**
 * Fails a series of seeds in which the condition was never truthy.
 *
 * It works in scenarios and in actors, and does nothing outside of {@link simulate}. A name counts
 * from its first call on. If the call may never be reached, begin the scenario with
 * `sometimes(name, false)`.
 *
 * @param name What should happen in at least one seed.
 * @param condition Whether it has happened.
 * @throws {TypeError} The condition is a function or a promise, which would always be truthy.
 *
 * @example A series that never reaches its case
 * ```ts
 * import { simulate, sometimes } from "@pulsing/core/testing";
 * import assert from "node:assert/strict";
 *
 * const series = simulate({ seeds: 5 }, (seed) => sometimes("a high seed", seed > 5));
 * await assert.rejects(series, /"a high seed" was never true/);
 * ```
 */
export function sometimes(name: string, condition: unknown): void {
  currentOwner()?.run?.sometimes(name, condition);
}
