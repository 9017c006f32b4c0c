/** Bundles the page for the browser. */

import { readFile } from "node:fs/promises";
import { build, stop } from "esbuild";

const FOLDER = `${import.meta.dirname}/page`;

/** Returns the files of the page by their paths. */
export async function bundlePage() {
  const { outputFiles: [script] } = await build({
    entryPoints: [`${FOLDER}/app.tsx`],
    bundle: true,
    minify: true,
    format: "esm",
    write: false,
  });
  await stop();
  return new Map([
    ["/", { type: "text/html", text: await readFile(`${FOLDER}/index.html`, "utf8") }],
    ["/style.css", { type: "text/css", text: await readFile(`${FOLDER}/style.css`, "utf8") }],
    ["/app.js", { type: "text/javascript", text: script.text }],
  ]);
}
