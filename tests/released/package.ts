/**
 * The package that a script uses: that of this checkout, or that of the release.
 *
 * @module
 */

import process from "node:process";

/** The URL of the module to import. */
const url = process.env.PULSING_TEST_PACKAGE ?? "../../mod.ts";

/** All that it exports. */
export const pul: typeof import("../../mod.ts") = await import(url);

/** Loads another of its entry points. */
export async function entry<Module>(name: "client" | "gateway"): Promise<Module> {
  return await import(url.replace(/mod\.ts$/, `lib/${name}/mod.ts`));
}
