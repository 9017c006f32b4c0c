/**
 * Writes FILES.md: every published file with the first paragraph of its module comment.
 *
 * Run it after you add, move or remove a file, or change that paragraph:
 *
 * ```sh
 * deno run -A tests/file_list.ts
 * ```
 *
 * @module
 */

import { writeFileSync } from "node:fs";
import { posix } from "node:path";
import { ROOT, type SourceFile, sourceFiles } from "./source_file.ts";

/** The command that writes the page. */
export const LIST_COMMAND = "deno run -A tests/file_list.ts";

/** Where the page is. */
export const LIST_PAGE: string = `${ROOT}.github/FILES.md`;

const HEAD = `<!-- deno-fmt-ignore-file -->

# Files

What each file of the package does. [ARCHITECTURE.md](ARCHITECTURE.md) explains the rooms and the
words.

\`${LIST_COMMAND}\` writes this page from the module comments: change those instead.
`;

/** The text of the page, for the sources as they are. */
export function fileList(files: readonly SourceFile[] = sourceFiles("lib", "transports")): string {
  const folders = Map.groupBy(files, ({ path }) => posix.dirname(path));
  const sections = [...folders.keys()].sort().map((folder) => {
    const lines = (folders.get(folder) ?? []).map((file) =>
      `- \`${posix.basename(file.path)}\`: ${summaryOf(file)}\n`
    );
    return `\n## [${folder}](../${folder})\n\n${lines.join("")}`;
  });
  return HEAD + sections.join("");
}

function summaryOf({ path, text }: SourceFile): string {
  const paragraph = /^\/\*\*\n((?: \* .*\n)+)/m.exec(text)?.[1];
  if (paragraph === undefined) throw new Error(`Cannot list ${path}: it has no module comment`);
  return paragraph.replaceAll(/^ \* /gm, "").trim().replaceAll("\n", " ")
    .replaceAll(/\{@link (\S+)\}/g, "`$1`");
}

if (import.meta.main) writeFileSync(LIST_PAGE, fileList());
