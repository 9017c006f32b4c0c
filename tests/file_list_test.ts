/** FILES.md lists the files as they are. */

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { fileList, LIST_COMMAND, LIST_PAGE } from "./file_list.ts";
import { sourceTest, test } from "./harness.ts";
import { sourceFile } from "./source_file.ts";

sourceTest("FILES.md is what file_list.ts writes", () => {
  const isSame = readFileSync(LIST_PAGE, "utf8") === fileList();
  assert.ok(isSame, `a file or its module comment has changed, run: ${LIST_COMMAND}`);
});

test("the list of files has the first paragraph of each, and refuses a file without one", () => {
  const text = "/**\n * Uses a\n * {@link Link}.\n *\n * More.\n */\n";
  const list = fileList([sourceFile("lib/room/one.ts", text)]);
  assert.ok(list.endsWith("## [lib/room](../lib/room)\n\n- `one.ts`: Uses a `Link`.\n"), list);
  assert.throws(() => fileList([sourceFile("lib/bare.ts", "export {};")]), /lib\/bare\.ts/);
});
