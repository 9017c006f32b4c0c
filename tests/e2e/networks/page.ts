/** The examples of docs/reference/networks.md, so that they are run as they stand. */

import { readFileSync } from "node:fs";

const PAGE = readFileSync(new URL("../../../docs/reference/networks.md", import.meta.url), "utf8");

/** The code block below a heading. */
export function example(heading: string): string {
  const section = PAGE.split(/^##+ /m).find((text) => text.startsWith(`${heading}\n`));
  const code = /^```\w+\n(.*?)^```/ms.exec(section ?? "")?.[1];
  if (code === undefined) throw new Error(`Cannot find an example below "${heading}"`);
  return code;
}

/** The shell lines of an example for one machine, which follow the comment with its name. */
export function settings(heading: string, machine: string): string {
  const lines = example(heading).split(/^(?=# )/m).find((one) => one.startsWith(`# ${machine},`));
  if (lines === undefined) throw new Error(`Cannot find "${machine}" below "${heading}"`);
  return lines;
}
