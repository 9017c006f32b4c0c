/**
 * For `node --import`. Makes the package's own name refer to its sources, because the compiled
 * files that `package.json` exports exist only after a build.
 */

import { registerHooks } from "node:module";
import manifest from "../../deno.json" with { type: "json" };

const sources = new Map(
  Object.entries(manifest.exports).map(([entry, path]) => [
    manifest.name + entry.slice(1),
    new URL(`../../${path}`, import.meta.url).href,
  ]),
);

registerHooks({
  resolve: (specifier, context, next) => next(sources.get(specifier) ?? specifier, context),
});
