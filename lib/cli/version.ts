/** The version of this package. */

/** A test keeps it equal to that of `deno.json`, which not every installation has. */
export const VERSION = "0.6.0";
