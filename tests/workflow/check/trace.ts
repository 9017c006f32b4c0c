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
      readonly nodeId: string;
      /** All outcomes that the workflow had got when it asked for this step. */
      readonly trail: readonly string[];
    }
    /** The function has returned, has thrown, or its signal has aborted. */
    | { readonly kind: "ended" | "threw" | "aborted"; readonly token: string }
    /** A node is killed, stopped, frozen or cut off. Such a note is for all runs. */
    | { readonly kind: "fault"; readonly nodeId: string; readonly at: number }
  );

/** The notes of all nodes, in one order. */
export interface Trace<N = Note> {
  add(note: N): void;
  read(): readonly N[];
}

/** For simulated nodes. */
export function traceInMemory<N = Note>(): Trace<N> {
  const notes: N[] = [];
  return { add: (note) => void notes.push(note), read: () => notes };
}

/** For processes. A note is with the kernel before the code goes on, so it outlives `kill -9`. */
export function traceInFile<N = Note>(path: string): Trace<N> {
  appendFileSync(path, "");
  return {
    add: (note) => appendFileSync(path, `\n${JSON.stringify(note)}\t`),
    // A kill can cut a write short where it crosses a page.
    read: () =>
      readFileSync(path, "utf8").split("\n").filter((line) => line.endsWith("\t"))
        .map((line) => JSON.parse(line)),
  };
}
