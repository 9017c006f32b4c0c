import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "../harness.ts";
import { ROOT } from "../tools/source_file.ts";
import { blocksOf, fileOf, moduleOf, withPages } from "./blocks.ts";
import { isRunElsewhere } from "./run_elsewhere.ts";

const DECLARATIONS = {
  specifier: "./declared.ts",
  text: 'export { tool, type ToolSet } from "ai";\nexport declare const Order: string;\n',
};

function fenced(info: string, ...lines: string[]): string {
  return ["```" + info, ...lines, "```\n"].join("\n");
}

function modulesOf(...parts: string[]): string[] {
  const blocks = blocksOf("guide/a.md", parts.join(""));
  return blocks.map((block) => moduleOf(block, blocks, DECLARATIONS));
}

test("every form of a TypeScript block is found, and no other language", () => {
  const page = fenced("ts", "a") + fenced("sh", "b") + fenced("tsx ignore", "c") +
    fenced("typescript", "d") + "- item\n  ```ts ignore\n  e\n  ```\n~~~ts\nf\n~~~\n";
  const found = blocksOf("a.md", page.replaceAll("\n", "\r\n"));
  assert.deepEqual(found.map(({ code, line }) => code.trim() + line), [
    "a2",
    "c8",
    "d11",
    "e15",
    "f18",
  ]);
});

test("an error in a fragment is reported with its page and line", () => {
  const page = "# Title\n\n" + fenced("ts ignore", "import {", "  z,", '} from "zod";', "wrong();");
  const block = blocksOf("guide/inner/a_b.md", page)[0]!;
  const line = moduleOf(block, [block], DECLARATIONS).split("\n").indexOf("wrong();") + 1;
  const output = `${fileOf(block)}(${line},1): error`;
  assert.equal(withPages(output), "guide/inner/a_b.md:7: error");
});

test("a fragment gets the declared names that it does not import itself", () => {
  const [text] = modulesOf(fenced("ts ignore", 'import { tool } from "ai";'));
  assert.ok(text!.includes('import { type ToolSet, Order } from "./declared.ts";'), text);
});

test("a whole program gets no names, so that a missing import is an error", () => {
  const programs = ["// main.ts", 'import * as pul from "@pulsing/core";'];
  const texts = modulesOf(fenced("ts", "a"), ...programs.map((code) => fenced("ts ignore", code)));
  assert.deepEqual(texts.map((text) => text.trim()), ["a", ...programs]);
});

test("a relative import leads to the last version of its file, or to the declarations", () => {
  const file = fenced("ts", "// bot.ts");
  const main = fenced("ts", 'import "./bot.ts";');
  const texts = modulesOf(main, file, file, main, file, fenced("ts", 'import "./other.ts";'));
  assert.deepEqual(texts.flatMap((text) => /"(.*)"/.exec(text)?.[1] ?? []), [
    "./guide+a.md.5.ts",
    "./guide+a.md.8.ts",
    "./declared.ts",
  ]);
});

test("a block is left out only if it is listed, and the check of the apps runs that text", () => {
  const page = "docs/apps.md";
  const listed = blocksOf(page, readFileSync(ROOT + page, "utf8")).find(isRunElsewhere)!;
  for (const change of [{ page: "guide/a.md" }, { name: "new.ts" }, { code: `${listed.code};` }]) {
    assert.equal(isRunElsewhere({ ...listed, ...change }), false);
  }
});
