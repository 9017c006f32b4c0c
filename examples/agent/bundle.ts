/** Bundles the page for the browser. */

import "@pulsing/core/client"; // Deno resolves only what it has loaded
import { build, type Plugin, stop } from "esbuild";

/** Deno keeps a package from JSR in its own cache, where esbuild does not look. */
function fromDenoCache(client: string): Plugin {
  const namespace = "jsr";
  return {
    name: namespace,
    setup(bundler) {
      if (!client.startsWith("http")) return;
      bundler.onResolve(
        { filter: /^@pulsing\/core\/client$/ },
        () => ({ path: client, namespace }),
      );
      bundler.onResolve({ filter: /^\./, namespace }, ({ path, importer }) => (
        { path: new URL(path, importer).href, namespace }
      ));
      bundler.onLoad({ filter: /./, namespace }, async ({ path }) => (
        { contents: (await import(path, { with: { type: "text" } })).default, loader: "ts" }
      ));
    },
  };
}

export async function bundlePage(client = import.meta.resolve("@pulsing/core/client")) {
  const { outputFiles: [script] } = await build({
    entryPoints: [`${import.meta.dirname}/page.tsx`],
    plugins: [fromDenoCache(client)],
    ...{ bundle: true, minify: true, format: "esm", target: "es2022", write: false },
  });
  await stop();
  return script.text;
}
