/** What the code of workflows has really done. It is kept outside of their storage. */

import { appendFileSync, readFileSync } from "node:fs";

/** An execution is one call of the workflow's function. A token names one call of a step's. */
export type Note =
  & { readonly run: string; readonly execution: string }
  & (
    | { readonly kind: "execution" }
    | {
      readonly kind: "began";
      readonly step: string;
      readonly stepId: string;
      readonly token: string;
      /** All outcomes that the workflow had got when it asked for this step. */
      readonly trail: readonly string[];
    }
    | { readonly kind: "ended"; readonly token: string }
  );

/** The notes of all nodes, in one order. */
export interface Trace {
  add(note: Note): void;
  read(): readonly Note[];
}

/** For simulated nodes. */
export function traceInMemory(): Trace {
  const notes: Note[] = [];
  return { add: (note) => void notes.push(note), read: () => notes };
}

/** For processes. A note is with the kernel before the code goes on, so it outlives `kill -9`. */
export function traceInFile(path: string): Trace {
  appendFileSync(path, "");
  return {
    add: (note) => appendFileSync(path, `\n${JSON.stringify(note)}\t`),
    // A kill can cut a write short where it crosses a page.
    read: () =>
      readFileSync(path, "utf8").split("\n").filter((line) => line.endsWith("\t"))
        .map((line) => JSON.parse(line)),
  };
}
