/** Real text for tests of stored sizes, where repeated words would compress far too well. */

import { readFile } from "node:fs/promises";

const PAGE = new URL("../../docs/workflows.md", import.meta.url);
/** About five tokens. */
const DELTA = /.{1,20}/gs;

/** One piece of a model's text. */
export interface TextDelta {
  readonly type: "text-delta";
  readonly id: "0";
  readonly delta: string;
}

/** The first characters of a page of the manual, in pieces as a model would send them. */
export async function proseInDeltas(length: number): Promise<TextDelta[]> {
  const text = (await readFile(PAGE, "utf8")).slice(0, length);
  return Array.from(text.matchAll(DELTA), ([delta]) => ({ type: "text-delta", id: "0", delta }));
}
