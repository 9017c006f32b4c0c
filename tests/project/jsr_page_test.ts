/** The page on JSR groups the names of the main entry point, and shows how to call each. */

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { runtimeCommand } from "../../lib/testing/processes/child_process.ts";
import { sourceTest } from "../harness.ts";
import { ROOT } from "../tools/source_file.ts";

interface Declaration {
  readonly kind: string;
  readonly jsDoc?: { readonly tags?: readonly { readonly kind: string }[] };
}
type Modules = Record<string, { symbols: { name: string; declarations: Declaration[] }[] }>;

sourceTest("every public function and class has an example, and each name a category", async () => {
  const { exports } = JSON.parse(readFileSync(`${ROOT}deno.json`, "utf8"));
  const { command } = await runtimeCommand("deno");
  const options = { cwd: ROOT, encoding: "utf8", maxBuffer: 2 ** 28 } as const;
  const json = execFileSync(command, ["doc", "--json", ...Object.values<string>(exports)], options);
  const modules = Object.entries(JSON.parse(json).nodes as Modules);
  const main = new URL("../../mod.ts", import.meta.url).href;
  assert.ok(modules.some(([url]) => url === main));
  const faults = modules.flatMap(([url, { symbols }]) =>
    symbols.flatMap(({ name, declarations }) => {
      const tags = declarations.flatMap(({ jsDoc }) => jsDoc?.tags ?? []).map(({ kind }) => kind);
      const isCalled = declarations.some(({ kind }) => kind === "function" || kind === "class");
      return [...isCalled ? ["example"] : [], ...url === main ? ["category"] : []]
        .filter((tag) => !tags.includes(tag)).map((tag) => `${name} has no @${tag}`);
    })
  );
  assert.deepEqual(faults, []);
});
