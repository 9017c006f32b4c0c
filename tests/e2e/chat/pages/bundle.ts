/** Makes a development build of each page in `dist/`. The check has put their components into `manual/`. */

import { readFileSync, writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { build, type Plugin, stop } from "esbuild";
import * as svelte from "svelte/compiler";
import * as vue from "vue/compiler-sfc";

const ENTRIES = { react: "react.tsx", vue: "vue.js", svelte: "svelte.js" };

const components: Plugin = {
  name: "components",
  setup({ onLoad }) {
    onLoad({ filter: /\.vue$/ }, ({ path }) => {
      const { descriptor } = vue.parse(readFileSync(path, "utf8"));
      const { content } = vue.compileScript(descriptor, { id: path, inlineTemplate: true });
      return { contents: content, loader: "ts" };
    });
    onLoad({ filter: /\.svelte(\.js)?$/ }, ({ path }) => {
      const compile = path.endsWith(".js") ? svelte.compileModule : svelte.compile;
      const { js } = compile(readFileSync(path, "utf8"), { filename: path, dev: true });
      return { contents: js.code };
    });
  },
};

await build({
  entryPoints: ENTRIES,
  outdir: "dist",
  bundle: true,
  format: "esm",
  jsx: "automatic",
  minifyWhitespace: true,
  conditions: ["svelte", "development"],
  alias: { "@pulsing/core/client": fileURLToPath(import.meta.resolve("@pulsing/core/client")) },
  define: {
    "process.env.NODE_ENV": '"development"', // only then does StrictMode run effects twice
    __VUE_OPTIONS_API__: "false",
    __VUE_PROD_DEVTOOLS__: "false",
    __VUE_PROD_HYDRATION_MISMATCH_DETAILS__: "false",
  },
  plugins: [components],
});
await stop();

for (const name of Object.keys(ENTRIES)) {
  const head = '<!DOCTYPE html><meta charset="utf-8"><link rel="icon" href="data:,">';
  const body = `<div id="app"></div><script type="module" src="${name}.js"></script>`;
  writeFileSync(`dist/${name}.html`, head + body);
}
